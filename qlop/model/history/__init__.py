"""The records of the journal, and the history that results from them.

The cluster shows only the present. It can't say whether a missing guest once ran, or whether a call
without an answer was sent. Records keep such facts, and ``folds`` reduce them to one ``History``,
so that no rule searches the journal.
"""
