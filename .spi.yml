# The Swift Package Index publishes the documentation of these libraries. `scripts/prove docc` builds it.
version: 1
builder:
  configs:
    - platform: linux
      documentation_targets: [HoldfastClient, HoldfastHummingbird, HoldfastTesting, HoldfastTokens]
