# What differs from the last release for a program that follows its manual.
#
# Such a program keeps working, unless users gain by a change. A wrong result, a loss of data or a
# leak under the defaults is always mended, whatever was promised. An option, a warning or a note is
# no mending. An upgrade changes no guest, and all that users have stored still opens.
#
# Each entry has `concerns`, which says whom it concerns, `gain`, which says what they gain, and
# `step`, which says what they do at the upgrade. Keep the entries of one area together.
# CHANGELOG.md has the same texts, in the same order. A release empties this list.
#
# `places` names the facts of the record that differ, as "STORY / STEP / FACT", with * for any text.
# The value is today's, or `missing`. No story plays the entries without places.

[]
