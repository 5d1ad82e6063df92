base: hospital
mirror:
  - {url: "https://files.example/debian/debian.qcow2"}
