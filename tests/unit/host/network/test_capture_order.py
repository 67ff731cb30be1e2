"""The order of a recording where the clock cannot tell."""

from labkit.host.network.capture.recorder import Capture, Captured


async def test_within_one_tick_a_packet_leaves_before_it_arrives():
    capture = Capture("web", "", lambda _: True)
    sights = [(256, "in"), (256, "out"), (0, "in")]
    capture.packets = [
        Captured(number, at_ns, 0, "eth0", way, 0, b"")
        for number, (at_ns, way) in enumerate(sights)
    ]
    assert [packet.number for packet in capture.ordered()] == [2, 1, 0]
