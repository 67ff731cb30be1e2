apiVersion: v2
name: keystore
description: One Redis server, with an optional password and volume
version: 1.0.0
appVersion: "8"
