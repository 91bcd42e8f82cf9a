groups:
  - name: highwater
    rules:
      - alert: HighwaterWatchSawLoss
        expr: highwater_watch_truncations_total > 0
        labels: {severity: critical}
        annotations: {summary: "Kafka lost acknowledged records. Stop the maintenance."}
      - alert: HighwaterWatchSeesOutage
        expr: highwater_watch_outage_seconds > 30
        labels: {severity: critical}
        annotations: {summary: "A partition has taken no write for {{ $value }} s."}
      - alert: HighwaterNightBroken
        expr: highwater_night_verdict{verdict="broken"} == 1
        labels: {severity: critical}
        annotations: {summary: "A promise was broken. Open the night's report."}
      - alert: HighwaterNightLostRecords
        expr: highwater_run_lost_records > 0
        labels: {severity: warning}
        annotations: {summary: "{{ $labels.plan }} lost {{ $value }} records."}
      - alert: HighwaterNightUnknown
        expr: highwater_night_verdict{verdict="unknown"} == 1
        labels: {severity: warning}
        annotations: {summary: "The last night was not conclusive."}
      - alert: HighwaterNightMissing
        expr: time() - highwater_night_start_timestamp_seconds > 28 * 3600 or absent(highwater_night_start_timestamp_seconds)
        labels: {severity: warning}
        annotations: {summary: "No night has reported for 28 hours."}
