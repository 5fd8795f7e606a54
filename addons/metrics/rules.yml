# SPDX-License-Identifier: Apache-2.0
# Sums over all proxies, so that a month's chart reads one series for each service. The rules run as often as the scrapes,
# so irate() counts each request once. The offset leaves out a scrape that is under way; "and" leaves out a failed one.
# The label job keeps out an application's series with the same names.
groups:
  - name: proxies
    rules:
      - record: instance:fleet_responses:irate # Without the responses to fleet's probes.
        expr: >-
          clamp_min(irate(haproxy_backend_http_responses_total{job="proxies"}[50s] offset 5s)
          - ignoring (server) irate(haproxy_server_http_responses_total{job="proxies"}[50s] offset 5s), 0)
          and haproxy_backend_http_responses_total offset 5s
      - record: proxy:fleet_requests:irate
        expr: sum by (proxy) (instance:fleet_responses:irate{job="proxies"})
      - record: proxy:fleet_failures:irate
        expr: sum by (proxy) (instance:fleet_responses:irate{job="proxies",code="5xx"})
      # The exporter divides by 512 requests even if the proxy has had fewer since its reload, and rounds up to a millisecond.
      - record: instance:fleet_response_seconds:mean
        expr: >-
          0.001 + clamp_min(haproxy_backend_response_time_average_seconds{job="proxies"} offset 5s - 0.001, 0)
          * 512 / clamp(sum without (code) (haproxy_backend_http_responses_total offset 5s), 1, 512)
      - record: proxy:fleet_response_seconds:mean # Each proxy counts by its share of the requests.
        expr: >-
          sum by (proxy) (sum without (code) (instance:fleet_responses:irate{job="proxies"})
          * instance:fleet_response_seconds:mean) / (proxy:fleet_requests:irate > 0)
      - record: proxy:fleet_response_seconds:max
        expr: max by (proxy) (haproxy_backend_max_response_time_seconds{job="proxies"} offset 5s)
