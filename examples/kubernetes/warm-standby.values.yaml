# Defines the command of the plan in warm-standby.yaml, and allows Holdfast to scale this Deployment and nothing else.
scaleCommands:
  scale-up: { deployment: gitea, replicas: 2 }
