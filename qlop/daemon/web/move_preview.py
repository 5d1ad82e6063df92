"""Say what the dialog Drain or End drain would do."""

from qlop.daemon.web import page_orders
from qlop.features.drain.show.drain import preview_lines, without_approval_ids
from qlop.model.ids import NodeName
from qlop.model.status.view import Control, View
from qlop.model.text.labelled import labelled
from qlop.model.text.line import Line, line

_LATER = "After your order, approve this move under Needs you."


async def lines(control: Control, form: page_orders.Form, view: View, *, by: str) -> list[Line]:
    """Return the lines of ``qlop drain --dry-run``, or the same for the way back.

    Raises:
        ValueError: if the form is invalid or outdated.
        PortError: if the daemon can't plan now.
    """
    assert view.status is not None, "a dialog is refused without a status"
    if form.get("kind") not in {"drain", "undrain"}:
        raise ValueError("This kind of order is not valid. Reload the page.")
    node = NodeName(form.get("target", ""))
    plan = await control.plan_with(
        page_orders.orders_of(form, control, view.status, by=by, now=view.now)
    )
    for drain in plan.drains:
        if drain.node == node:
            return labelled(preview_lines(without_approval_ids(drain, _LATER)), view.labels)
    return [line(f"No guest returns to node {node}.")]
