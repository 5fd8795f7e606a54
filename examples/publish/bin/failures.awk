# SPDX-License-Identifier: Apache-2.0
# Decides which backends fail. The variable "now" is a time in seconds. The input is the previous output, a line
# "probed BACKEND STATUS" for each finished probe, and HAProxy's response to "show info" and "show stat". The output has these lines:
#
#   counted, streak, partial   the state for the next run
#   probe BACKEND              its URL is to be requested
#   failing BACKEND TEXT       it is to be reported
#
# A streak begins with a sample in which at least half of the requests have failed, or none has got its response yet.
# A partial failure is a smaller share of errors that lasts longer.

BEGIN {
	LASTING_S = 25 # A shorter streak may be a restart.
	FAILURES_MIN = 3
	SUCCESSES_MIN = 3
	RECOVERY_S = 15 # With SUCCESSES_MIN; with fewer, it takes four times as long.
	SILENCE_MIN_S = 60
	SILENCE_MAX_S = 300
	SILENCE_MISSED = 10
	SAMPLE_S = 10
	PARTIAL_SHARE = 0.05
	PARTIAL_SAMPLES = 12
	PARTIAL_MISSED = 10 # It ends after as many requests as used to bring this number of errors.
}

function min(a, b) { return a < b ? a : b }
function max(a, b) { return a > b ? a : b }
function value(name) { return cells[column[name]] }

$1 == "counted" { counted[$2] = $0 }
$1 == "streak" { first[$2] = $3; last[$2] = $4; failed[$2] = $5; good[$2] = $6; good_since[$2] = $7; down[$2] = $8; is_failing[$2] = $9 }
$1 == "partial" { partial[$2] = $0 }
$1 == "probe" { wanted_probe[$2] = 1 }
$1 == "probed" { probed[$2] = $3 ~ /^[1-4]/ ? "up" : "down" }
$1 == "Pid:" { worker = $2 }
/^# pxname,/ { for (i = split(substr($0, 3), cells, ","); i > 0; i--) column[cells[i]] = i }

# The counters of servers leave out the proxy's own responses, such as a demand for a password.
/^[a-z0-9_-]+\.[0-9]+,/ && split($0, cells, ",") && value("svname") != "probe" {
	b = value("pxname")
	sent[b] += value("stot") - value("wretr")
	successes[b] += value("hrsp_1xx") + value("hrsp_2xx") + value("hrsp_3xx") + value("hrsp_4xx")
	errors[b] += value("hrsp_5xx") + value("hrsp_other") + value("econ") + value("eresp")
	aborts[b] += value("cli_abrt")
	current[b] += value("scur")
}

# Sets new_good, new_errors, new_failed and has_new_waiting. Each worker counts from 0. A request also fails if its visitor stops waiting,
# or if it is gone without a response: in HTTP/2, HAProxy passes an instance's close on, and counts no error.
function count(b,    old, waiting, abandoned) {
	split(counted[b], old)
	if (old[3] != worker) split("", old)
	new_good = successes[b] - old[5]
	new_failed = new_errors = errors[b] - old[6]
	waiting = max(old[8] + sent[b] - old[4] - new_good - new_failed, 0)
	abandoned = max(min(aborts[b] - old[7], waiting), waiting - current[b])
	new_failed += abandoned
	has_new_waiting = waiting > old[8] + 0
	printf "counted %s %s %.0f %.0f %.0f %.0f %.0f\n", b, worker, sent[b], successes[b], errors[b], aborts[b], waiting - abandoned
}

# Whether the failures have ceased for as long as used to bring SILENCE_MISSED of them. The visitors may have gone to another proxy.
function has_ceased(failures, from, to) {
	return now - to >= max(min(SILENCE_MISSED * (to - from + SAMPLE_S) / max(failures, 1), SILENCE_MAX_S), SILENCE_MIN_S)
}

function has_recovered(b,    calm_s) {
	calm_s = now - last[b]
	if (good_since[b] > 0 && calm_s >= RECOVERY_S * (good_since[b] < SUCCESSES_MIN ? 4 : 1)) return 1
	if (probed[b] == "up") return down[b] || !failed[b]
	return !down[b] && (is_failing[b] ? has_ceased(failed[b], first[b], last[b]) : calm_s >= SILENCE_MAX_S)
}

# Failures are proven by their number, or by a probe.
function has_lasted(b) {
	if (down[b] > 1 && !good[b]) return now - first[b] >= LASTING_S
	return failed[b] - good[b] >= FAILURES_MIN && last[b] - first[b] >= LASTING_S
}

function report(b, failures, requests) { printf "failing %s %.0f of %.0f requests have failed\n", b, failures, requests }

# Returns whether it has reported the backend.
function judge(b,    is_bad, is_unanswered) {
	is_bad = new_failed > 0 && new_failed >= new_good
	is_unanswered = !new_good && (is_bad || has_new_waiting)
	if (!(b in first)) {
		if (!is_bad && !is_unanswered) return
		first[b] = last[b] = now
	}
	failed[b] += new_failed
	good[b] += new_good
	good_since[b] = is_bad ? 0 : good_since[b] + new_good
	if (is_bad) last[b] = now
	else if (good[b] > failed[b] || has_recovered(b)) return
	if (probed[b] == "down") down[b]++
	else if (probed[b] == "up") down[b] = min(down[b], 1) # If the next sample is calm, too, the site has recovered.
	if (has_lasted(b)) is_failing[b] = 1

	printf "streak %s %d %d %.0f %.0f %.0f %d %d\n", b, first[b], last[b], failed[b], good[b], good_since[b], down[b], is_failing[b]
	if (is_unanswered || down[b] || (wanted_probe[b] && !probed[b])) print "probe", b
	if (is_failing[b] && failed[b]) report(b, failed[b], failed[b] + good[b])
	else if (is_failing[b]) print "failing", b, "no request has got a response"
	return is_failing[b]
}

# Visitors who stop waiting do not count here, because a working site has some. "bad" and "total" end with the last bad sample, and
# "calm" has the requests since then.
function judge_partial(b, is_reported,    old, samples, earliest, latest, bad, total, calm) {
	split(partial[b], old)
	samples = old[3]; latest = old[4]; bad = old[5]; total = old[6]; earliest = old[8] == "" ? now : old[8]
	calm = old[7] + new_good + new_errors
	if (new_errors > 0 && new_errors >= PARTIAL_SHARE * (new_good + new_errors)) {
		samples++; latest = now; bad += new_errors; total += calm; calm = 0
	}
	if (!samples || bad < PARTIAL_SHARE * total || has_ceased(bad, earliest, latest)) return
	if (now - latest >= RECOVERY_S && calm * bad / total >= PARTIAL_MISSED) return
	printf "partial %s %d %d %.0f %.0f %.0f %d\n", b, samples, latest, bad, total, calm, earliest
	# With hardly any successes, the streak decides: its probes notice the recovery without visitors.
	if (!is_reported && samples >= PARTIAL_SAMPLES && total - bad >= samples) report(b, bad, total)
}

END {
	if (!("svname" in column)) exit 1
	for (b in sent) {
		count(b)
		judge_partial(b, judge(b))
	}
}
