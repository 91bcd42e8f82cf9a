# A configured subnet, and a service that frees the lowest address: a container that is connected again would get that one.
services:
  setup: {image: "localhost/kafka:1", command: sleep 600, volumes: ["/usr:/usr:ro"]}
networks:
  default: {ipam: {config: [{subnet: 10.78.0.0/24}]}}
