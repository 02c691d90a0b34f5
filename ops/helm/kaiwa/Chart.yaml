apiVersion: v2
name: kaiwa
description: A self-hosted, replicated contact center for live chat, email, messaging and voice
type: application
version: 1.0.0
appVersion: 1.0.0
kubeVersion: ">=1.31.0-0"
keywords: [contact-center, help-desk, live-chat]
