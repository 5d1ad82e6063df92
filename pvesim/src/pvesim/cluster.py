"""Answer API calls as a Proxmox VE cluster does, without network and in simulated time.

    cluster = Cluster(cluster_spec.hospital(), seed=1, now=1_800_000_000.0)
    response = cluster.handle(SimRequest(method="GET", path="/cluster/resources",
                                         authorization=f"PVEAPIToken={DEFAULT_TOKEN}"), now)

``handle`` first runs all events that are due, then answers. The checks have PVE's order:
authentication, route, conflicts of path and body, permission, connection to the node, parameters,
the method itself. ``lab.Lab`` controls a cluster in a test, ``http.server.SimServer`` serves it
over HTTPS, and ``accidents.commands.do`` causes accidents in it.
"""

from collections.abc import Mapping
from dataclasses import replace

from pvesim import builder, guard, routes
from pvesim.accidents import injection
from pvesim.backup import pbs_jobs, scheduler
from pvesim.cluster_spec import ClusterSpec
from pvesim.core import vmlist
from pvesim.core.access import Identity
from pvesim.core.call import Call
from pvesim.core.engine import World
from pvesim.core.faults import Fault
from pvesim.core.mirror import Mirror
from pvesim.messages import ApiError, LockWait, SimRequest, SimResponse, TaskError, bad_parameters
from pvesim.outside import Json
from pvesim.schema import params, schema
from pvesim.schema.schema import Route

_LOOKUP_S = 6.15
"""How long the name lookup of an unknown node takes to fail."""

_CONNECT_S = 30.0
"""How long a proxy tries to connect to a node without a link."""

_LINKS = frozenset({"corosync", "pve-cluster"})
_METHODS = frozenset({"GET", "HEAD", "POST", "PUT", "DELETE"})

_TOP = ("version", "cluster", "nodes", "storage", "access", "pools")


def _not_implemented(request: SimRequest) -> ApiError:
    text = f"Method '{request.method} {request.path}' not implemented"
    return ApiError(text, status=501, bare=True)


class Cluster:
    """A simulated cluster. The same specification, seed, times and calls give the same answers.

    ``world`` is its state, and ``mirror`` has the files that it can download. Tests may read them
    and, between calls, change them.
    """

    def __init__(self, spec: ClusterSpec, *, seed: int = 0, now: float) -> None:
        self.world = builder.build(spec, seed=seed, now=now)
        self.mirror = Mirror(spec.mirror)
        self._handlers = routes.handlers()
        self._table = schema.table()
        scheduler.begin(self.world, self._table.route("POST", "/nodes/node/vzdump"))
        pbs_jobs.begin(self.world)

    @property
    def now(self) -> float:
        """Return the simulated time, in epoch seconds."""
        return self.world.now

    def advance(self, now: float) -> None:
        """Run all events that are due until ``now``."""
        self.world.advance(now)

    def next_event_at(self) -> float | None:
        """Return the time of the next scheduled event."""
        return self.world.next_event_at()

    def arm(self, fault: Fault) -> None:
        """Activate a fault."""
        self.world.faults.append(fault)

    def disarm(self) -> None:
        """Remove all active faults. Their effects remain."""
        self.world.faults.clear()

    def vmlist_text(self) -> str:
        """Return the text of ``/etc/pve/.vmlist``."""
        return vmlist.vmlist_text(self.world)

    def version_text(self) -> str:
        """Return the text of ``/etc/pve/.version``."""
        return vmlist.version_text(self.world)

    def handle(self, request: SimRequest, now: float) -> SimResponse:
        """Answer ``request``, made at ``now``.

        A response with ``status`` 0 means that the node refused the connection. A ``blocked``
        response means that the call waits for a lock: call again a little later, with the total
        waiting time in ``waited_s``. The call fails after ten seconds.
        """
        self.advance(now)
        contacted = request.node or self._first_node()
        if not self.world.faults and self._is_reachable(contacted):
            return self.respond(request)
        found = self._table.find(request.method, request.path)
        api_call = injection.ApiCall(
            method=request.method,
            template=found[0].template if found else request.path,
            path=request.path,
            node=contacted,
        )
        try:
            self._check_reachable(contacted)
            if request.waited_s == 0:
                injection.inject_before(self.world, api_call)
                self._check_reachable(contacted)
            response = self.respond(request)
        except ApiError as error:
            response = error.response()
        if response.blocked:
            return response
        return injection.inject_after(self.world, response, api_call)

    def respond(self, request: SimRequest) -> SimResponse:
        """Answer ``request`` now, without the effects of active faults."""
        contacted = request.node or self._first_node()
        try:
            with self.world.seen_from(contacted):
                return self._answer(request, contacted)
        except ApiError as error:
            return error.response()
        except TaskError as error:
            return ApiError(str(error)).response()
        except LockWait:
            return SimResponse(blocked=True)

    def daemon_of(self, request: SimRequest) -> str:
        """Return the node whose pvedaemon carries out a call. Empty if none does."""
        found = self._table.find(request.method, request.path)
        if found is None or not found[0].protected:
            return ""
        node = _node_for(*found, request.node or self._first_node())
        return node if node in self.world.nodes else ""

    def is_handed_on(self, request: SimRequest) -> bool:
        """Return whether the contacted proxy passes a call on to another daemon."""
        found = self._table.find(request.method, request.path)
        if found is None:
            return False
        contacted = request.node or self._first_node()
        return found[0].protected or _node_for(*found, contacted) != contacted

    def _first_node(self) -> str:
        for name, node in self.world.nodes.items():
            if self.world.is_reachable(name) and _LINKS.isdisjoint(node.stopped_units):
                return name
        names = list(self.world.nodes)
        return next(filter(self.world.is_reachable, names), names[0])

    def _is_reachable(self, contacted: str) -> bool:
        return contacted in self.world.nodes and self.world.is_reachable(contacted)

    def _check_reachable(self, contacted: str) -> None:
        if not self._is_reachable(contacted):
            raise ApiError("Connection refused", status=0, empty=True)

    def _answer(self, request: SimRequest, contacted: str) -> SimResponse:
        world = self.world
        found = self._table.find(request.method, request.path)
        if request.method not in _METHODS:
            raise ApiError(f"method '{request.method}' not available", status=501, empty=True)
        _check_cluster_files(world, contacted)
        is_login = request.method == "POST" and request.path.rstrip("/") == "/access/ticket"
        who = Identity(user="")
        if not is_login:
            who = world.access.identify(
                request.authorization,
                world.stamp(),
                is_mutation=request.method not in {"GET", "HEAD"},
            )
        if found is None and request.method == "GET" and request.path in {"", "/"}:
            return SimResponse(data=[{"subdir": name} for name in _TOP])
        if found is None:
            raise _not_implemented(request)
        route, at = found
        raw = dict(request.params)
        for name, value in at.items():
            if name in raw and str(raw[name]) != value:
                raise bad_parameters(
                    {name: "duplicate parameter (already defined in URI) with conflicting values!"}
                )
        if not is_login:
            guard.check(world, route, who, {**raw, **at})
        node = self._resolve(route, at, contacted)
        if route.method == "PUT" and world.nodes[contacted].release >= (9, 3):
            route = schema.since_9_3(route)
        call = Call(
            world=world,
            route=route,
            params=params.checked(route, raw, at, is_9_2=self.world.spec.is_9_2),
            who=who,
            node=node,
            contacted=contacted,
            waited_s=request.waited_s,
            upload=request.upload,
            mirror=self.mirror,
        )
        if "node" in call.params and route.proxy_to_node:
            call.params["node"] = node
        if world.is_linked(node):
            return self._run(call, request)
        with world.seen_from(node):
            return self._run(call, request)

    def _resolve(self, route: Route, at: Mapping[str, str], contacted: str) -> str:
        """Return the node that carries out the call.

        Raises:
            ApiError: the node is unknown or can't be reached.
        """
        world = self.world
        node = _node_for(route, at, contacted)
        if node not in world.nodes:
            text = (
                f"hostname lookup '{node}' failed - failed to get address info for: {node}: "
                f"Temporary failure in name resolution"
            )
            raise ApiError(text, delay_s=_LOOKUP_S)
        # A stopped service ends the membership of a node, but not its network.
        stopped = world.nodes[node].stopped_units | world.nodes[contacted].stopped_units
        if not world.is_linked(node) and _LINKS.isdisjoint(stopped):
            raise ApiError("Connection timed out", status=595, empty=True, delay_s=_CONNECT_S)
        if node != contacted and not world.is_reachable(node):
            raise ApiError("Connection refused", status=595, empty=True)
        _check_cluster_files(world, node)
        if route.protected and not world.nodes[node].daemon_up:
            raise ApiError("Connection refused", status=595, empty=True)
        return node

    def _run(self, call: Call, request: SimRequest) -> SimResponse:
        handler = self._handlers.get(call.route.key)
        if handler is None:
            return SimResponse(data=self._index(call, request))
        try:
            result = handler(call)
        except ApiError as error:
            error.delay_s = max(error.delay_s, call.delay_s)
            raise
        hops = _hops(call)
        if isinstance(result, SimResponse):
            return replace(result, hops=hops) if hops else result
        return SimResponse(data=result, extra=call.extra, delay_s=call.delay_s, hops=hops)

    def _index(self, call: Call, request: SimRequest) -> Json:
        """Return the children of a directory of the API.

        Raises:
            ApiError: 501, the method is not simulated.
        """
        children = self._table.children.get(call.route.template)
        if call.route.method != "GET" or not children or children[0].startswith("{"):
            raise _not_implemented(request)
        key = routes.index_key(call.route.template)
        return [{key: name} for name in children if not name.startswith("{")]


def _node_for(route: Route, at: Mapping[str, str], contacted: str) -> str:
    """Return the name of the node that a call is for."""
    node = at.get("node", contacted) if route.proxy_to_node else contacted
    return contacted if node == "localhost" else node


def _hops(call: Call) -> tuple[str, ...]:
    """Return the ``Connection`` headers of the daemons that pass the answer on.

    pvedaemon closes its connections. Another node's proxy keeps a connection for reads only, and
    then adds a header of its own (``proxy_request`` in ``PVE/APIServer/AnyEvent.pm``).
    """
    if call.node == call.contacted:
        return ("close",) if call.route.protected else ()
    if call.route.method != "GET":
        return ("close",)
    return ("close,Keep-Alive",) if call.route.protected else ("Keep-Alive",)


def _check_cluster_files(world: World, node: str) -> None:
    """Refuse each call on a node without pmxcfs (``init_request`` in PVE/RPCEnvironment.pm)."""
    if node in world.nodes and "pve-cluster" in world.nodes[node].stopped_units:
        text = "Unable to load access control list: Connection refused"
        raise ApiError(f"RPCEnvironment init request failed: {text}", delay_s=3.0)
