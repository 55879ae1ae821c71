apiVersion: v2
name: holdfast
description: One region of a Holdfast topology, with PostgreSQL, etcd, agent, fencer and edge
type: application
version: 0.10.0
appVersion: 0.10.0
kubeVersion: ">=1.27.0-0"
