# For development only: no users, no TLS, no encryption at rest. See docs/guides/development.md.
cluster-id: 000000000000000000000000000000de
at-rest: {encryption: off}

# As 'holdfast dev' writes them.
reactors: 1
timing: {handover: 300ms}
disk: {low: 32MiB, ballast: 0}

# Nodes send 'host' to clients. A Mac reaches the published ports, but not the container's address.
nodes:
  - {name: n1, id: 1, host: 127.0.0.1, listen: 0.0.0.0, cluster-port: 7101, standalone-port: 7201,
     peer-port: 7301, http-port: 7401, sentinel-port: 7501}
  - {name: n2, id: 2, host: 127.0.0.1, listen: 0.0.0.0, cluster-port: 7102, standalone-port: 7202,
     peer-port: 7302, http-port: 7402, sentinel-port: 7502}
  - {name: n3, id: 3, host: 127.0.0.1, listen: 0.0.0.0, cluster-port: 7103, standalone-port: 7203,
     peer-port: 7303, http-port: 7403, sentinel-port: 7503}
