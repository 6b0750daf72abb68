apiVersion: v2
name: rollcall
description: Probes every pod, and gives it RED metrics, alerts and dashboards
type: application
version: 0.5.0
appVersion: 0.5.0
keywords: [health-check, monitoring, prometheus]
