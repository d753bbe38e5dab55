# Broker limits for the cases that open more connections from one address than the defaults allow.
limits:
  connections: 65536
  connections_per_address: 65536
