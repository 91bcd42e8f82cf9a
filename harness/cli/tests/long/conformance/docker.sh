# A Docker engine, and a service of Compose for each node. Apache Kafka binds its listeners to the services' names.
source "$sources/podman.sh"

start_nodes() {
  export DOCKER_CONFIG=$lab/client DOCKER_HOST=unix://$lab/docker.sock COMPOSE_PROJECT_NAME=lab COMPOSE_FILE=$lab/compose.yaml
  # The engine writes a key there.
  [ ! -d /etc/docker ] || mount -t tmpfs tmpfs /etc/docker
  # containerd would create a directory there. The sources, Java or Kafka may be there too, so it stays visible.
  [[ ! -d /opt || $lab = /opt/* ]] || mount --rbind -o ro /opt /opt
  # The engine must not ask this machine's name server.
  echo 'nameserver 127.0.0.1' > resolv.conf && mount --bind resolv.conf /etc/resolv.conf
  dockerd --host "$DOCKER_HOST" > dockerd.log 2>&1 &
  retry docker info
  write_engine docker "DOCKER_CONFIG=$DOCKER_CONFIG DOCKER_HOST=$DOCKER_HOST exec $(type -P docker)"
  prepare_root image
  tar -C "$root" -c . | docker import - localhost/kafka:1
  volumes="'$lab/shared:/lab'"
  for directory in /usr $software; do volumes+=", '$directory:$directory:ro'"; done
  sed "s|VOLUMES|$volumes|" "$sources/compose.yaml" > compose.yaml
  for id in 1 2 3; do ip address add "10.79.0.1$id/32" dev lo; done
  if [ -n "$software" ]; then
    COMPOSE_FILE+=:$sources/bound-by-name.yaml
    for id in 1 2 3 4; do sed -i "s/0.0.0.0:9093/kafka-$id:9093/" "shared/$id/server.properties"; done
    docker-compose up --detach setup
  fi
  docker-compose up --detach
  [ -z "$software" ] || docker-compose kill setup
  write_program restart "$lab/docker restart --time 0 lab-kafka-1 lab-kafka-2 lab-kafka-3"
}
