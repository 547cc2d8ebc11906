apiVersion: v2
name: lockstep
description: Runs Lockstep's store with its streams, or your own service of replicated actors.
version: 0.1.0
appVersion: 0.1.0
kubeVersion: ">=1.26.0-0"
