"""Every endpoint of the Engine API 1.50 has an answer of its own, never `page not found`."""

import pytest

from labkit.daemon.api.docker import docker_routes
from labkit.daemon.http.routing import Router

PATHS = """
GET /containers/json
POST /containers/create /containers/prune
GET /containers/x/json /containers/x/top /containers/x/logs /containers/x/changes
GET /containers/x/export /containers/x/stats /containers/x/archive /containers/x/attach/ws
POST /containers/x/resize /containers/x/start /containers/x/stop /containers/x/restart
POST /containers/x/kill /containers/x/update /containers/x/rename /containers/x/pause
POST /containers/x/unpause /containers/x/attach /containers/x/wait /containers/x/exec
DELETE /containers/x
HEAD /containers/x/archive /_ping
PUT /containers/x/archive /volumes/x
GET /images/json /images/x/json /images/a/b/history /images/search /images/a/b:1/get /images/get
POST /build /build/prune /images/create /images/x/push /images/x/tag /images/prune /images/load
DELETE /images/a/b
POST /auth /commit /session
GET /info /version /_ping /events /system/df /distribution/a/b/json
POST /exec/x/start /exec/x/resize
GET /exec/x/json
GET /volumes /volumes/x /networks /networks/x
POST /volumes/create /volumes/prune
DELETE /volumes/x /networks/x
POST /networks/create /networks/x/connect /networks/x/disconnect /networks/prune
GET /plugins /plugins/privileges /plugins/a/b/json
POST /plugins/pull /plugins/x/enable /plugins/x/disable /plugins/a/b:1/upgrade /plugins/create
POST /plugins/x/push /plugins/x/set
DELETE /plugins/a/b
GET /nodes /nodes/x /swarm /swarm/unlockkey /services /services/x /services/x/logs /tasks /tasks/x
GET /tasks/x/logs /secrets /secrets/x /configs /configs/x
POST /nodes/x/update /swarm/init /swarm/join /swarm/leave /swarm/update /swarm/unlock
POST /services/create /services/x/update /secrets/create /secrets/x/update
POST /configs/create /configs/x/update
DELETE /nodes/x /services/x /secrets/x /configs/x
"""


@pytest.mark.parametrize("line", PATHS.split("\n")[1:-1])
def test_every_api_path_has_a_route(line):
    router = Router(docker_routes())
    method, *paths = line.split()
    assert [path for path in paths if router.find(method, path) is None] == []
