apiVersion: v2
name: holdfast
description: A replicated session store for web and mobile backends
type: application
version: 0.6.0
appVersion: 0.6.0
kubeVersion: ">=1.27.0-0"
