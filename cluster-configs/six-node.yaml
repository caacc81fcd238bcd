# A cluster of 6 nodes in 3 zones on this machine, for trying out and for tests. All ports are on the
# loopback interface. On a network, also add users:
# docs/operations/users.md.

cluster-id: 7d3a5c52-93d1-4f0e-9b7e-52d0c1a4a006

# Shard groups: four for each node that the cluster may ever have. Fixed once data exists.
groups: 24

# Each group is on three nodes, one in each zone: docs/operations/placement.md.
replicas: 3

# Database 0 behaves like one Redis: transactions and scripts work on any keys. With 'spread' it
# behaves like Redis Cluster, and uses all cores. Only the cluster's first start reads this.
database-0: together

# Event loops per node. This sample uses one, because its nodes share a host. On dedicated hosts,
# omit the setting to get one per core.
reactors: 1

# How a leader ensures that reads are current: it confirms them with a quorum, or relies on a lease.
# See docs/reference/configuration.md for the assumptions behind leases.
reads: quorum

# Data on disk is encrypted with the keys in a file next to this one. scripts/cluster creates the
# file if it is missing; to create it yourself, run 'holdfast keys new FILE'.
at-rest:
  keys-file: keys

# Connections between nodes are encrypted, with certificates derived from the same keys. TLS is
# optional for clients on loopback and required for all others.
transport:
  peers: tls

nodes:
  - name: n1
    id: 1
    zone: a
    host: 127.0.0.1
    cluster-port: 7101
    standalone-port: 7201
    peer-port: 7301
    http-port: 7401
    sentinel-port: 7501
  - name: n2
    id: 2
    zone: b
    host: 127.0.0.1
    cluster-port: 7102
    standalone-port: 7202
    peer-port: 7302
    http-port: 7402
    sentinel-port: 7502
  - name: n3
    id: 3
    zone: c
    host: 127.0.0.1
    cluster-port: 7103
    standalone-port: 7203
    peer-port: 7303
    http-port: 7403
    sentinel-port: 7503
  - name: n4
    id: 4
    zone: a
    host: 127.0.0.1
    cluster-port: 7104
    standalone-port: 7204
    peer-port: 7304
    http-port: 7404
    sentinel-port: 7504
  - name: n5
    id: 5
    zone: b
    host: 127.0.0.1
    cluster-port: 7105
    standalone-port: 7205
    peer-port: 7305
    http-port: 7405
    sentinel-port: 7505
  - name: n6
    id: 6
    zone: c
    host: 127.0.0.1
    cluster-port: 7106
    standalone-port: 7206
    peer-port: 7306
    http-port: 7406
    sentinel-port: 7506
