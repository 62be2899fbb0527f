apiVersion: v2
name: yakt
description: A KRaft metadata quorum for Kafka's brokers
type: application
version: 0.17.0
kubeVersion: ">=1.28.0-0" # Pods know their index from this release on (the label apps.kubernetes.io/pod-index).
