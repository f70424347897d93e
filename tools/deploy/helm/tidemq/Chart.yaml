apiVersion: v2
name: tidemq
description: An elastic message queue for RocketMQ 5 clients
type: application
version: 0.25.0
appVersion: 0.25.0
kubeVersion: ">=1.25.0-0"
