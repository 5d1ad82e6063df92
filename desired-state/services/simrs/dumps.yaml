# Dumps of the SIMRS database, every night. Each one counts only after it was restored in a test.
# docs/dumps.md shows how to set up the accounts and keys. These two keys belong to nobody: replace
# them with your own.
apiVersion: qlop/v1
kind: DatabaseDump
metadata:
  name: simrs-db
spec:
  service: simrs-db
  engine: mariadb
  databases: [simrs]
  schedule: "02:15"
  keep: {daily: 7, weekly: 4, monthly: 12}
  recipients:
    test: age12zws7p2xverhtehkn5kmwca7rsd7a9h77qkuwgefvtkc8dmcufsskugfl7
    # Its private key is on paper, in the safe of the head of IT.
    offline: age13exnsf99tz5tg2nerale8zglarxfgplc9n44cr84vv7gvrptfqyq0pyunm
  # A folder on the NAS, not the mount point itself: it is missing when the NAS is not mounted.
  to: {directory: /mnt/nas/dumps}
  # It has room at night, and no patient waits for it.
  testOn: spk
  maxDataLoss: 24h
