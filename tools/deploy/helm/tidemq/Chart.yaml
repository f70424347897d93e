apiVersion: v2
name: tidemq
description: An elastic message queue for RocketMQ 5 clients
type: application
version: 0.10.3
appVersion: 0.10.3
kubeVersion: ">=1.25.0-0"
