# An image is fetched beforehand, and an original is named by its UUID.
generic:
  wiki:
    ensure: running
    imported_from: wiki
    server: {ip: 10.0.0.5, image: "https://example.org/wiki.qcow2"}
