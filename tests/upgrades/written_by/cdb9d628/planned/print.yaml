apiVersion: qlop/v1
kind: Service
metadata: {name: print}
spec:
  profiles: [debian]
  power: stopped
