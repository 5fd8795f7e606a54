# Problems, events, metrics, the state of one host, and descriptions of the API.
paths:
  /fleet/v1/problems:
    get:
      operationId: listProblems
      summary: List what is wrong now, errors first
      description: >-
        If the host reaches no leader within 5 seconds, the status is 200, with the one problem no-leader. So an empty list always
        means that all is well. A unit with MayRead=problems needs no role on /run/fleet/units.sock.
      x-role: viewer
      parameters:
        - $ref: listAfter
        - $ref: listWaitMs
      responses:
        200: {description: "The problems.", schema: {$ref: Problems}}
        204: {description: "The list still has the version in after."}

  /fleet/v1/events:
    get:
      operationId: listEvents
      summary: Read or follow the cluster's events, oldest first
      description: Each of unit, kind, machineID and user may be given up to 64 times, and an event must match one of the values.
      x-role: viewer
      parameters:
        - {name: cursor, in: query, schema: {type: string}, description: "Begins after this position, instead of with the oldest event."}
        - {name: last, in: query, schema: {$ref: Count}, description: "Without cursor: begins with the last N events that match."}
        - name: waitMs
          in: query
          schema: {type: integer, default: 0}
          description: If no event matches, waits this long for one; at most 60000. With stale, the request does not wait.
        - {name: since, in: query, schema: {$ref: Time}}
        - {name: until, in: query, schema: {$ref: Time}}
        - name: routine
          in: query
          schema: {type: string, enum: ["no"]}
          description: Leaves out the events of add-ons and of fleetctl run that have the severity info, except problem.ended, stream.opened, and an add-on's unit.changed and unit.stopped.
        - {name: severity, in: query, schema: {type: string}, description: "This severity or a higher one, or a range such as info..warning."}
        - {name: unit, in: query, schema: {$ref: Strings}, description: "A name, a template or a pattern."}
        - {name: kind, in: query, schema: {$ref: Strings}, description: "A name, a pattern, or the part before the dot."}
        - {name: machineID, in: query, schema: {$ref: Strings}}
        - {name: user, in: query, schema: {$ref: Strings}, description: "A pattern, or whole words of the member user."}
        - {$ref: label, description: "Only events of units that have these labels now."}
        - $ref: stale
      responses:
        200:
          description: At most 1000 events.
          schema:
            type: object
            required: [events, more, cursor, keptSince]
            properties:
              events: {type: array, items: {$ref: Event}}
              more: {type: boolean, description: "Further events match."}
              cursor: {type: string, description: "Pass it to the next request, even if this response has no events."}
              keptSince: {$ref: Time, description: "Events up to this time may be missing. With 0, none is."}
        409: {$ref: Failure, description: "The cluster's feature level is below 9."}
        410:
          $ref: Failure
          description: >-
            The reason is events-missed. Events after the cursor were dropped, or the cursor is from another cluster or from before
            a restore or a recovery. detail is the cursor with which the reader can continue.

  /fleet/v1/status:
    get:
      operationId: getHostStatus
      summary: Read the state of the contacted machine
      description: The machine responds at once, even without a cluster. A releaser gets only retrySince.
      x-role: viewer
      x-releaser: true
      responses:
        200: {description: "The state.", schema: {$ref: HostStatus}}

  /fleet/v1/bundle:
    post:
      operationId: sendBundle
      summary: Send several requests in one round trip
      description: >-
        The contacted host runs the requests one after the other, each with the caller's identity and the bundle's headers, and checks the
        role for each. The list of responses ends early after a status 429 or from 500 on, if the host has no leader, at timeoutMs, at 1 MiB,
        or at the client's limit for unread responses. It always has the first response; if that alone exceeds the client's limit, the bundle
        is refused as its request would be. The first request without a response may have begun, so send changes alone.
        Since 3.3.0 on the contacted host; the leader may be older.
      x-role: viewer
      x-scheduler: true
      x-releaser: true
      requestBody:
        required: true
        schema:
          type: object
          required: [requests]
          properties:
            requests:
              type: array
              description: "1 to 1024 requests. Not init, join, uploads, pipe, bundle, or one that opens a stream."
              items:
                type: object
                required: [method, path]
                properties:
                  method: {type: string, enum: [GET, POST, PUT, PATCH, DELETE]}
                  path: {type: string, description: "With /fleet/v1/ and the query, escaped. At most 8192 bytes."}
                  body: {type: string, description: "The text of the request's JSON."}
            timeoutMs: {$ref: Count, description: "The time for all requests; the first one may take longer. Default: 5000. At most 120000."}
      responses:
        200:
          description: The responses, in the order of the requests.
          schema:
            type: object
            required: [responses]
            properties:
              responses:
                type: array
                items:
                  type: object
                  required: [status]
                  properties:
                    status: {$ref: Count}
                    body: {type: string, description: "The text of the response's JSON."}

  /fleet/v1/targets:
    get:
      operationId: listTargets
      summary: List targets for the HTTP service discovery of Prometheus
      description: The path /targets is the same. There are no pages.
      x-role: viewer
      parameters:
        - {name: port, in: query, schema: {type: integer, default: 7391}, description: "The port of the machines. Lost machines are listed, too."}
        - {name: service, in: query, schema: {type: string}, description: "Lists each TCP port of each active instance of this service instead."}
      responses:
        200:
          description: The targets.
          schema:
            type: array
            items:
              type: object
              required: [targets, labels]
              properties:
                targets: {$ref: Strings}
                labels:
                  type: object
                  additionalProperties: {type: string}
                  description: >-
                    The names begin with __meta_fleet_, followed by machine, machine_id or metadata_KEY. An instance also has unit,
                    port_name and label_KEY.
        503:
          $ref: Failure
          description: >-
            The list would be incomplete, because there is no leader or a new one has not heard from all machines. Prometheus keeps
            its targets.

  /metrics:
    get:
      operationId: getHostMetrics
      summary: Read the metrics of the contacted machine, even without a cluster
      x-role: viewer
      responses:
        200: {$ref: Metrics}

  /metrics/units:
    get:
      operationId: getUnitMetrics
      summary: Read the metrics of the contacted machine's units, except jobs, even without a leader
      x-role: viewer
      responses:
        200: {$ref: Metrics}

  /fleet/v1/cluster-metrics:
    get:
      operationId: getClusterMetrics
      summary: Read the metrics of the cluster
      description: The path /metrics/cluster is the same. The leader responds, through any host, with a text that is at most 5 seconds old.
      x-role: viewer
      responses:
        200: {$ref: Metrics}
        503: {$ref: Failure, description: "There is no leader."}

  /healthz:
    get:
      operationId: checkHealth
      summary: Check that fleetd responds
      description: HEAD works, too.
      x-role: viewer
      responses:
        200: {$ref: Text}

  /readyz:
    get:
      operationId: checkReadiness
      summary: Check that the host is a member, has a session to the leader, and is connected to systemd
      description: "HEAD works, too. Do not restart fleetd because of this check: without a leader, it fails on all hosts together."
      x-role: viewer
      responses:
        200: {$ref: Text}
        503: {$ref: Text, description: "The reason why the host is not ready."}

  /fleet/v1/openapi.json:
    get:
      operationId: getOpenAPI
      summary: Read this description, in the version of the contacted machine
      x-role: viewer
      responses:
        200: {description: "The description.", schema: {type: object, additionalProperties: true}}

  /fleet/v1/discovery:
    get:
      operationId: getDiscoveryDocument
      summary: Read the discovery document of the first fleet's API
      x-role: viewer
      responses:
        200: {description: "The document, for generated clients.", schema: {type: object, additionalProperties: true}}

  /fleet/v1/notices:
    get:
      operationId: listNotices
      summary: List the notices about units
      x-role: viewer
      parameters: [$ref: pageSize, $ref: nextPageToken, $ref: stale]
      responses:
        200:
          description: A page of notices, by unit and topic.
          schema:
            type: object
            properties:
              notices: {type: array, items: {$ref: Notice}}
              nextPageToken: {$ref: PageToken}

  /fleet/v1/notices/{topic}:
    parameters:
      - {name: topic, in: path, required: true, schema: {type: string}}
    put:
      operationId: setNotice
      summary: Replace or remove a unit's notice with this topic
      description: >-
        Needs feature level 13. A unit whose MayNotify= has the topic needs no role on /run/fleet/units.sock, for a notice about itself or
        about a sticky unit whose home is its machine.
      x-role: operator
      x-retries: true
      requestBody:
        required: true
        schema:
          type: object
          properties:
            unit: {type: string, description: "For a unit's process, its own unit by default."}
            text: {type: string, description: "It is cut to 400 bytes."}
            severity: {type: string, enum: [info, warning, error]}
            ttlMs: {$ref: Count, description: "The notice is overdue after this time. 0 means never."}
            clear: {type: boolean}
            author: {type: string, description: "A unit with which the notice ends. For a unit's process, always its own unit."}
      responses:
        204: {$ref: Done}
        404: {$ref: Failure, description: "The unit does not exist."}
        429: {$ref: Failure, description: "The units of the machine have sent too many notices."}
        507: {$ref: Failure, description: "The unit or the cluster has too many notices."}

components:
  responses:
    Metrics:
      description: The Prometheus text format 0.0.4. METRICS in fleet-api(7) lists the series.
      content: {text/plain: {schema: {type: string}}}
    Text:
      description: A line for people.
      content: {text/plain: {schema: {type: string}}}

  schemas:
    Problems:
      type: object
      required: [state, settled, errors, warnings, leftOut, problems]
      properties:
        state: {type: string, enum: [running, degraded], description: "running if there is no error."}
        settled: {type: boolean, description: "false while a unit starts, stops or waits without being a problem yet, a rollout runs, or a machine has just fallen silent."}
        errors: {$ref: Count}
        warnings: {$ref: Count}
        leftOut: {$ref: Count, description: "The problems beyond the first 1000."}
        problems: {type: array, items: {$ref: Problem}}
        version: {type: string, description: "For the parameter after."}
        failovers: {type: array, items: {$ref: Event}, description: "Only in GET /problems: the latest 100 events unit.failed-over of the last 24 hours, if any."}

    Notice:
      type: object
      required: [name, topic, state, text, lastGood]
      properties:
        name: {type: string, description: "The unit that it is about."}
        topic: {type: string}
        state: {type: string, enum: [good, overdue, warning, error]}
        text: {type: string}
        lastGood: {$ref: Count, description: "When it last had the severity info, in milliseconds since 1970. 0 means never."}
        at: {$ref: Count, description: "When it was sent. An application's notices lack this member and the next three."}
        ttlMs: {$ref: Count}
        author: {type: string, description: "The unit that has sent it. Empty if a user has named none."}
        machineID: {type: string, description: "The author's machine."}

    Problem:
      type: object
      description: kind, unit and machineID identify a problem.
      required: [kind, severity, unit, machineID, hostname, since, summary, reason, advice, affectedCount, affectedUnits]
      properties:
        kind: {type: string, description: "docs/reference/problems.md lists the kinds."}
        cause: {type: string, description: "Only in GET /overview: the unit, template or machine ID that related problems share."}
        severity: {type: string, enum: [error, warning]}
        unit: {type: string}
        machineID: {type: string}
        hostname: {type: string}
        since: {$ref: Time}
        summary: {type: string}
        reason: {type: string}
        advice: {type: string, description: "A command."}
        parts: {$ref: Strings, description: "What the problem combines: the topics of its notices, the IDs of its kept copies except those of failed releases, or its URLs."}
        url: {type: string, description: "Only of site-down: the first URL that is down."}
        causes: {type: array, items: {$ref: ProblemReference}, description: "Only of site-down: the open problems that explain it."}
        partOf: {$ref: ProblemReference, description: "Only of site-failing: the outage of which it is a symptom."}
        affectedCount: {$ref: Count}
        affectedUnits: {$ref: Strings, description: "Up to ten units that suffer only from the absence of this machine. Of no-leader: up to 100 units that the asked host's lease keeps stopped."}

    ProblemReference:
      type: object
      required: [kind, unit, machineID]
      properties:
        kind: {type: string}
        unit: {type: string}
        machineID: {type: string}

    Event:
      type: object
      required: [number, at, kind, severity, cursor]
      properties:
        number: {$ref: Count, description: "Gives the order."}
        at: {$ref: Time, description: "The leader's time."}
        kind: {type: string, description: "docs/reference/events.md lists the kinds."}
        severity: {type: string, enum: [info, warning, error]}
        unit: {type: string}
        machineID: {type: string}
        hostname: {type: string}
        user: {type: string, description: "Who has asked for the change."}
        reason: {type: string}
        problem: {type: string, description: "The kind of a problem that has begun or ended."}
        began: {$ref: Time, description: "Of unit.lease-stopped: when the stop began, by its machine's clock. Since 3.3.0."}
        durationMs: {$ref: Count, description: "With began: how long the stop has lasted."}
        cursor: {type: string, description: "Continues after this event."}

    HostStatus:
      type: object
      required: [version, featureLevel, machineID, hostname, cluster, role, leader, term, applied, units, machines, session, systemd, trouble]
      properties:
        version: {type: string}
        featureLevel: {$ref: Count, description: "The cluster's, as far as this machine knows."}
        machineID: {type: string}
        hostname: {type: string}
        cluster: {type: string, description: "The ID of the cluster; empty if the host belongs to none."}
        role: {type: string, enum: [leader, follower, candidate, none]}
        leader: {type: string, description: "The leader's address."}
        term: {$ref: Count}
        applied: {$ref: Count, description: "The version of the data on this machine."}
        retrySince: {$ref: Count, description: "See RETRIES in fleet-api(7)."}
        units: {$ref: Count}
        machines: {$ref: Count}
        session: {type: boolean, description: "The machine is connected to the leader."}
        trouble: {type: string, description: "Why it is not."}
        config:
          type: object
          description: The settings of fleet.conf that fleetctl check-host judges.
          properties:
            publicIP: {type: string, description: "As set or detected; empty if there is none."}
            clusterPort: {$ref: Count}
            firstDynamicPort: {$ref: Count}
            lastDynamicPort: {$ref: Count}
            dataDir: {type: string}
            filesDirectory: {type: string}
        systemd: {type: boolean, description: "systemd is reachable."}
