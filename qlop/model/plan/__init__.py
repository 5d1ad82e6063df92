"""The plan: actions and verdicts, and which data the planner still needs.

The planner, the audit and the status may not import each other. So the conclusions that they share
are here too, such as which guests are twins.
"""
