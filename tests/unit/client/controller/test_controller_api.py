"""The API requests of a PodSet controller."""

from unittest.mock import Mock

import pytest

from labkit.client.controller.api import send_write
from labkit.controller import KubeError, Write


def test_a_refused_deletion_counts_as_done_only_if_the_object_is_gone():
    client, deletion = Mock(), Write("pods/default/web-0", None)
    client.request.side_effect = KubeError({"reason": "NotFound"}, 404)
    assert send_write(client, deletion) is None
    client.request.side_effect = KubeError({"reason": "Forbidden"}, 403)
    with pytest.raises(KubeError, match="Forbidden"):
        send_write(client, deletion)
