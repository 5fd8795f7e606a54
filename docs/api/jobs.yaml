# Jobs and timers: their runs, their output and their pipes.
paths:
  /fleet/v1/runs:
    get:
      operationId: listRuns
      summary: List the runs of jobs and of services that timers start
      description: The finished runs come first, sorted by unit and number. The runs in progress and the queued jobs follow.
      x-role: viewer
      parameters: [$ref: onlyUnit, $ref: label, $ref: pageSize, $ref: nextPageToken, $ref: stale]
      responses:
        200:
          description: A page of runs.
          schema:
            type: object
            properties:
              runs: {type: array, items: {$ref: Run}}
              nextPageToken: {$ref: PageToken}

  /fleet/v1/timers:
    get:
      operationId: listTimers
      summary: List the started timers
      description: A global timer is listed once for each machine.
      x-role: viewer
      parameters: [$ref: label, $ref: pageSize, $ref: nextPageToken, $ref: stale]
      responses:
        200:
          description: A page of timers.
          schema:
            type: object
            properties:
              timers: {type: array, items: {$ref: Timer}}
              nextPageToken: {$ref: PageToken}

  /fleet/v1/output:
    post:
      operationId: readOutput
      summary: Read the standard output, the standard error and the results of up to 1000 jobs
      description: >-
        The request blocks until there are new lines, a job moves or ends, or waitMs has passed. A response has lines from at most 64
        machines. With more machines, the lines from some of them are returned only after their jobs have ended.
      x-role: operator
      requestBody:
        required: true
        schema:
          type: object
          required: [units, identifier]
          properties:
            units: {$ref: Strings}
            identifier:
              type: string
              description: >-
                The SyslogIdentifier= of the jobs, which no other service should use. Only lines that journald attributes to the units
                are returned.
            cursor: {type: string, description: "From the previous response. Every line is returned exactly once."}
            waitMs: {type: integer, description: "At most 30000."}
            hash: {type: string, description: "The hash in the response that has started the jobs."}
            launchedBy:
              $ref: Count
              description: >-
                The version in that response. With hash and launchedBy, a later unit of the same name counts as gone, and a job that
                was started again after its end keeps the earlier result.
      responses:
        200:
          description: The next lines.
          schema:
            type: object
            required: [more]
            properties:
              entries:
                type: array
                items: {$ref: JournalEntry}
                description: They have the fields MESSAGE, _LINE_BREAK, _SYSTEMD_UNIT, _MACHINE_ID and __REALTIME_TIMESTAMP.
              machines: {type: array, items: {$ref: JournalMachine}}
              machinesLeftOut: {$ref: Count}
              cursor: {type: string}
              more: {type: boolean}
              units:
                type: array
                items: {$ref: JobProgress}
                description: If the request names more than 32 jobs, only those that have ended.

  /fleet/v1/pipe:
    post:
      operationId: exchangePipe
      summary: Exchange bytes with the standard streams of a job of fleetctl run --pipe
      description: >-
        Both bodies are one line of JSON (x-first-line), followed by up to 1 MiB of bytes. A request without key waits for the relay,
        and returns its key and machine. The first request with them starts the job. Offsets count from the beginning of each stream,
        so a request may be repeated. It blocks until there is output, there is space for input (with inputMore), the job ends, or
        waitMs has passed. docs/design/streams.md has the details.
      x-role: operator
      requestBody:
        required: true
        description: The bytes are the job's input.
        content: {application/octet-stream: {x-first-line: {$ref: PipeRequest}}}
      responses:
        200:
          description: >-
            The bytes are the output, and then the error output. The output is complete if the job has ended, the machine has no
            error, and neither absent nor more is set.
          content: {application/octet-stream: {x-first-line: {$ref: PipeResponse}}}

  /fleet/v1/viewer-streams:
    get:
      operationId: checkViewerStreams
      summary: Check that the caller may have streams to a ViewerPort=
      description: As GET /streams, for the streams of POST /viewer-streams.
      x-role: viewer
      responses:
        204: {description: The caller has the role.}
    post:
      operationId: openViewerStream
      summary: Open a stream to the ViewerPort= of a service
      description: >-
        As POST /streams, but without an event. Status 404: no unit of the service has that ViewerPort=. A machine serves 32 such
        streams; a further one ends the oldest.
      x-role: viewer
      requestBody:
        required: true
        schema:
          type: object
          required: [service, port]
          properties:
            service: {type: string}
            port: {$ref: Count}
      responses:
        101: {description: The connection now carries the frames of docs/design/streams.md.}
  /fleet/v1/streams:
    get:
      operationId: checkStreams
      summary: Check that the caller may have streams
      description: fleetd repeats this for the client of each open stream, and breaks the stream after status 403.
      x-role: operator
      responses:
        204: {description: The caller has the role.}
    post:
      operationId: openStream
      summary: Open a stream to a new process in a unit, to a service's port, or to a job's relay
      description: >-
        The request needs the header "Upgrade: fleet-stream/1". Nothing starts before the client's first frame, so a request may be
        repeated. Status 409: nothing is active, or the feature level is below 12. Status 502: the machine cannot be reached.
      x-role: operator
      requestBody:
        required: true
        schema:
          type: object
          properties:
            unit: {type: string, description: "A service, or a template for one active replica. Needed unless port is set."}
            machine: {type: string, description: "A host name, or at least 8 digits of a machine ID. Needed with pipeID."}
            command: {type: array, items: {type: string}, description: "At most 1024 words and 128 KiB. The default is a shell."}
            user: {type: string, description: "USER or USER:GROUP, as names or numbers. Needs feature level 13."}
            environment: {type: array, items: {type: string}, description: "NAME=VALUE; these count as words of the command. Needs feature level 13."}
            terminal: {type: string, description: "The value of TERM. Without it, the process gets pipes."}
            rows: {$ref: Count}
            columns: {$ref: Count}
            service: {type: string}
            port: {$ref: Count, description: "A TCP port that the service announces."}
            pipeID: {type: string, description: "The id of POST /pipe."}
            key: {type: string, description: "As in POST /pipe."}
            dryRun: {type: boolean}
      responses:
        101: {description: The connection now carries the frames of docs/design/streams.md.}
        204: {description: The dry run has found an active copy.}

components:
  schemas:
    RunResult: {type: string, enum: [succeeded, failed, interrupted, expired]}

    Run:
      type: object
      description: The times come from the clock of the run's machine. An unknown value is null or empty.
      required: [name, run, result, reason, exitStatus, machineID, planned, begin, end, cpuUsec, peakMemory, invocationID, hash, place]
      properties:
        name: {type: string}
        run: {$ref: CountOrNull}
        result:
          type: string
          enum: [succeeded, failed, interrupted, expired, running, waiting, unknown]
          description: Without a leader, it is unknown for a job that has not ended.
        reason: {type: string}
        exitStatus: {$ref: CountOrNull, description: "As a shell reports it: 128 plus the signal number if the process was killed."}
        machineID: {type: string}
        hostname: {type: string, description: "Only from POST /output and POST /pipe."}
        planned: {$ref: TimeOrNull}
        begin: {$ref: TimeOrNull}
        end: {$ref: TimeOrNull}
        cpuUsec: {$ref: CountOrNull}
        peakMemory: {$ref: CountOrNull}
        invocationID: {type: string}
        hash: {type: string}
        place: {$ref: CountOrNull, description: "The position of a waiting job in the queue."}
        labels: {$ref: Labels}

    Timer:
      type: object
      required: [name, activates, machineID, next, last, planned, result, reason]
      properties:
        name: {type: string}
        activates: {type: string}
        machineID: {type: string}
        next: {$ref: TimeOrNull, description: "When the timer elapses next."}
        last: {$ref: TimeOrNull, description: "When it last triggered its unit."}
        planned: {$ref: TimeOrNull, description: "The scheduled time of that run."}
        result: {type: string, description: "The result of the unit's last run, running, or empty."}
        reason: {type: string, description: "Why the timer waits, or else why the last run has not succeeded."}
        labels: {$ref: Labels}

    JobProgress:
      type: object
      required: [name, waiting, state]
      properties:
        name: {type: string}
        ended: {type: boolean, description: "The rest of the job's output is in this response or, if more is set, in the following ones."}
        waiting: {type: boolean, description: "The job is not running at the moment, and reason says why."}
        result: {$ref: RunResult, description: "Left out if the job was stopped or destroyed."}
        state: {$ref: Outcome}
        machineID: {type: string}
        hostname: {type: string}
        reason: {type: string}
        runs: {type: array, items: {$ref: Run}, description: "The last one has the job's exit status."}

    PipeRequest:
      type: object
      required: [unit, id]
      properties:
        unit: {type: string}
        hash: {type: string, description: "As in POST /output."}
        launchedBy: {$ref: Count, description: "As in POST /output."}
        id: {type: string, description: "The instance of fleet-pipe@.service that the job is bound to."}
        key: {type: string}
        machineID: {type: string}
        inputOffset: {$ref: Count}
        inputEnd: {type: boolean}
        inputMore: {type: boolean}
        outputOffset: {$ref: Count}
        errorOffset: {$ref: Count}
        maxBytes: {$ref: Count}
        waitMs: {type: integer, description: "At most 30000."}
        close: {type: boolean, description: "Stops the job and the relay."}

    PipeResponse:
      type: object
      required: [units]
      properties:
        units: {type: array, items: {$ref: JobProgress}}
        machines: {type: array, items: {$ref: JournalMachine}}
        key: {type: string}
        absent: {type: boolean, description: "The relay is gone, or belongs to another client."}
        inputOffset: {$ref: Count}
        inputSpace: {$ref: Count}
        outputBytes: {$ref: Count}
        errorBytes: {$ref: Count}
        more: {type: boolean}
