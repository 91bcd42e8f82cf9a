#!/bin/sh
# One night: an audit of all topics, then the plans. Arguments go to `highwater nightly`.
set -eu
here=$(cd "$(dirname "$0")" && pwd)

set -- "$@" --cluster "$here/cluster.toml" --budget 1h
set -- "$@" "$here/no-broker-faults.toml"
#faults set -- "$@" "$here/broker-faults.toml"
# set -- "$@" --fail-on risk,loss
# set -- "$@" --notify "$WEB_HOOK"
# set -- "$@" --metrics http://pushgateway:9091/metrics/job/highwater
{% if job.is_kubernetes() %}
# `concurrencyPolicy` does not cover Jobs that are created by hand. The kernel releases this lock
# when the pod ends, also after a SIGKILL. Any status but 1 means that the volume has no locks.
exec 9>> /reports/job.lock
flock --nonblock 9 || if [ $? = 1 ]; then
  echo "another Job's night is in progress in /reports; start this one when it has ended" >&2
  exit 3
fi

# The load pods exist only during the night. The image must have the client's driver.
#load set -- "$@" --client franz-go
#load trap 'kubectl scale statefulset/highwater-load --replicas 0' EXIT
#load trap 'exit 143' TERM
#load kubectl scale statefulset/highwater-load --replicas 2 && for _ in $(seq 150); do
#load   kubectl exec highwater-load-0 -- true && kubectl exec highwater-load-1 -- true && break
#load   sleep 2
#load done 2> /dev/null # If they do not start, the night reports that.

highwater nightly "$@" --store /reports &
# After SIGTERM, highwater heals its faults before it exits.
trap 'kill $!; wait $!; exit' TERM
wait $!
{%- else %}
{%- if job.request.command_config.is_some() %}
# Relative paths in the client's properties begin here.
cd {{ self::shell_word(job.working_directory.as_path()) }}
{%- endif %}
exec {{ self::shell_word(job.program.as_path()) }} nightly "$@" --store "$here/store"
{%- endif %}
