# SPDX-License-Identifier: Apache-2.0
"""Turns the settings into Prometheus' options and configuration. A wrong setting raises ValueError. Pure."""

import re
from collections.abc import Mapping
from typing import Any

SAMPLES_MAX = 10000  # In one scrape of an application's instance.
SCRAPE = re.compile(r"([a-z0-9_-]{1,63})(?::([a-z0-9-]{1,15}))?(/[A-Za-z0-9/._~-]*)?")
# Matches "NAME;SERVER".
PROXY_SERIES = ("haproxy_backend_(http_re(quests|sponses)_total|bytes_(in|out)_total|current_sessions|"
                "(response|total)_time_average_seconds|max_response_time_seconds);|haproxy_server_http_responses_total;probe")


def retention(settings: Mapping[str, str]) -> list[str]:
    for key, most in (("KEEP_DAYS", 36500), ("KEEP_MB", 10**7)):
        if not re.fullmatch("[1-9][0-9]{0,7}", settings[key]) or int(settings[key]) > most:
            raise ValueError(f"{key} in metrics.env must be a number from 1 to {most}")
    return [f"--storage.tsdb.retention.time={settings['KEEP_DAYS']}d", f"--storage.tsdb.retention.size={settings['KEEP_MB']}MB"]


def scraped(settings: Mapping[str, str]) -> dict[str, tuple[str, str, str]]:
    """The service, port and path of each word of SCRAPE, by the name of its job."""
    jobs = {}
    for word in settings["SCRAPE"].split():
        match = SCRAPE.fullmatch(word)
        if not match:
            raise ValueError(f'SCRAPE in metrics.env: "{word}" is not SERVICE[:PORT][/PATH], as in web:http/metrics')
        jobs[f"service/{word}"] = match[1], match[2] or "", match[3] or "/metrics"
    return jobs


def configuration(settings: Mapping[str, str], source: str, key: str) -> dict[str, Any]:
    """'source' is the address of source.py, which needs the key."""
    login: dict[str, Any] = {"authorization": {"type": "Bearer", "credentials": key}}  # Discovery in 2.42 has no default type.

    def instances(service: str, port: str) -> list[dict[str, Any]]:
        return [{"url": f"http://{source}/targets/{service}/{port}", "refresh_interval": "15s", **login}]

    # The address changes at each start, and must not begin new series.
    own = [{"targets": [source], "labels": {"instance": "cluster"}}]
    return {
        "global": {"scrape_interval": "15s", "evaluation_interval": "15s"},  # The dashboard knows this interval.
        "rule_files": [settings["RULES"]],
        "scrape_configs": [
            *({"job_name": job, "metrics_path": f"/{job}", "static_configs": own, **login} for job in ("usage", "cluster")),
            {"job_name": "proxies", "http_sd_configs": instances("publish-proxy", "https"),
             "metrics_path": "/.well-known/fleet-metrics", "params": {"scope": ["backend", "server"]},
             # A proxy has no certificate for its address. TLS only hides the key from those who watch the network.
             "scheme": "https", "tls_config": {"insecure_skip_verify": True},
             "authorization": {"credentials_file": f"{settings['CREDENTIALS_DIRECTORY']}/publish.metrics"},
             "follow_redirects": False, "body_size_limit": "64MB", "sample_limit": 5 * SAMPLES_MAX,
             "metric_relabel_configs": [{"action": "keep", "source_labels": ["__name__", "server"], "regex": PROXY_SERIES}]},
            *({"job_name": job, "http_sd_configs": instances(service, port), "metrics_path": path,
               "follow_redirects": False, "body_size_limit": "16MB", "sample_limit": SAMPLES_MAX}
              for job, (service, port, path) in scraped(settings).items()),
        ],
    }
