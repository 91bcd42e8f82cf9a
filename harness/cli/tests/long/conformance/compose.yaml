# Clients use published ports, and nodes the names of the services. Docker chooses all addresses.
x-node: &node
  image: localhost/kafka:1
  user: "1001"
  restart: unless-stopped
  volumes: [VOLUMES]
services:
  kafka-1: {<<: *node, container_name: lab-kafka-1, command: sh /lab/node.sh 1, ports: ["10.79.0.11:9092:9092"]}
  kafka-2: {<<: *node, container_name: lab-kafka-2, command: sh /lab/node.sh 2, ports: ["10.79.0.12:9092:9092"]}
  kafka-3: {<<: *node, container_name: lab-kafka-3, command: sh /lab/node.sh 3, ports: ["10.79.0.13:9092:9092"]}
  kafka-4: {<<: *node, container_name: lab-kafka-4, command: sh /lab/node.sh 4}
