# SPDX-License-Identifier: Apache-2.0
# The notices that follow from a plan. They are also the add-on's memory:
#
#   newer-image            begins with the digest; its time is when the tag was first seen to name that
#   update-failed.DIGEST   keeps the digest from being tried again, however many releases follow
#   update-held.DIGEST     waits for a person
#   update-delayed         becomes overdue, because it is never renewed
#   tag-moves              the same, while one image after the other is replaced before it is old enough
#
# The add-on alerts sends a problem again if it gains a topic, so each digest has one alert.

include "text";

def kept($topic): first(.notices[] | select(.topic == $topic) | {topic, text});

def newer: {topic: "newer-image", text: "\(.digest) is the new \(.image)"};

# Each attempt begins with the notice newer-image. Without that, the tag has returned to a digest that has had its alert.
def failed:
    "update-failed.\(.digest | short)" as $topic
    | newer.text as $newer
    | first(kept($topic),
            {$topic, severity: (if any(kept("newer-image"); .text == $newer) then "warning" else "info" end),
             text: ("\(.image) (\(.digest | short)) has failed, and is skipped until the tag moves; "
                    + "to try it again: fleetctl release \(.units | join(" "))" + if .reason then "; \(.reason)" else "" end)});

def moving($silence):
    first(kept("tag-moves"),
          (select(kept("newer-image").text != newer.text)
           | {topic: "tag-moves", ttl: "\(.awaitedAge) \($silence)", text: "\(.image) moves more often than MIN_AGE allows"}));

def wanted($silence):
    if .outcome == "unchecked" then .notices[] | {topic, text}
    elif .outcome == "delayed"
    then (if .digest then newer else .notices[] | select(.topic != "update-delayed") | {topic, text} end),
         first(kept("update-delayed"), {topic: "update-delayed", ttl: $silence, text: .reason})
    elif .outcome == "due" then newer, (.notices[] | select(.topic != "newer-image") | {topic, text})
    elif .outcome == "failed" then failed
    elif .outcome == "held"
    then newer, {topic: "update-held.\(.digest | short)", severity: "warning", text: "newer image \(.image), but \(.reason)"}
    elif .outcome == "waiting" then newer, (select(.awaitedAge) | moving($silence))
    else empty
    end;

# The arguments for notify() in bin/common.sh. New notices come first, so that a problem does not end in between.
def changes($silence):
    .notices as $present
    | [.images[] | {name: .unit} + wanted($silence)] as $wanted
    | [($wanted[] | select({name, topic, text} | IN($present[] | {name, topic, text}) | not)
        | [.name, "--severity=\(.severity // "info")", "--ttl=\(.ttl | values)", "--", .topic, .text]),
       ($present[] | select({name, topic} | IN($wanted[] | {name, topic}) | not) | [.name, "--clear", "--", .topic])];
