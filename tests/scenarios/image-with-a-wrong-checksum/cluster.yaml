base: hospital
mirror:
  - {url: "https://files.example/router/router-1.img.xz"}
