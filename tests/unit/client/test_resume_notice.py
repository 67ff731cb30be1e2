"""The line after a stop names what the lab has lost, and nothing else."""

from labkit.client.resume_notice import describe_resume
from labkit.daemon.labkitd.hand_made import HandMade

RESTARTED = {"containers": ["kiosk"], "pods": ["web"], "tasks": []}


def test_a_box_is_named_until_it_is_made_again(tmp_path):
    def notice(boot):
        return describe_resume("lab", RESTARTED, HandMade(tmp_path / "made", boot).report()["lost"])

    monday = HandMade(tmp_path / "made", "monday")
    monday.update(added=["box jail", "box trial"])
    monday.update(removed=["box trial"])
    assert "To restore box jail, repeat" in notice("tuesday")
    HandMade(tmp_path / "made", "tuesday").update(added=["box jail"])
    assert notice("tuesday").endswith("in memory, and the Pods' files outside volumes.")
