# Requests that the leader forwards to machines; see QUERYING MACHINES in fleet-api(7).
paths:
  /fleet/v1/status/{name}:
    get:
      operationId: getUnitStatus
      summary: Read the status of a unit on its machines
      description: With stale, the response has only what was reported to the contacted machine.
      x-role: viewer
      x-releaser: true
      parameters:
        - $ref: unitInPath
        - $ref: onlyMachine
        - $ref: lines
        - $ref: stale
        - {name: volume, in: query, schema: {type: string}, description: "Podman's name of a volume of the unit, for volumeIsEmpty. Since 3.3.0."}
      responses:
        200: {description: "The status.", schema: {$ref: UnitStatus}}

  /fleet/v1/statuses:
    post:
      operationId: getUnitStatuses
      summary: Read the status of up to 128 units
      x-role: viewer
      x-releaser: true
      parameters: [$ref: onlyMachine]
      requestBody:
        required: true
        schema:
          type: object
          required: [units]
          properties:
            units: {$ref: Strings}
            lines: {type: integer, default: 10}
      responses:
        200: {description: "The statuses.", schema: {$ref: UnitStatuses}}

  /fleet/v1/properties:
    post:
      operationId: getUnitProperties
      summary: Read the systemd properties of up to 128 units
      x-role: viewer
      parameters: [$ref: onlyMachine]
      requestBody:
        required: true
        schema:
          type: object
          required: [units]
          properties:
            units: {$ref: Strings}
            properties:
              $ref: Strings
              description: >-
                Without names, all properties are returned. The further property FragmentText must be named. It is the text of the
                unit file that the machine has written.
      responses:
        200: {description: "Each machine has properties.", schema: {$ref: UnitStatuses}}

  /fleet/v1/orders:
    post:
      operationId: orderAction
      summary: Run a systemd action on the machines of up to 128 units
      description: Each machine receives the action at most once. If one of the units is not stored, nothing is done.
      x-role: operator
      parameters: [$ref: onlyMachine]
      requestBody:
        required: true
        schema:
          type: object
          required: [order, units]
          properties:
            order: {type: string, enum: [reload, try-restart, kill, reset-failed]}
            units: {$ref: Strings}
            signal: {type: integer, default: 15}
            whom: {type: string, enum: [main, control, all], default: all}
            waitMs: {type: integer, default: 30000, description: "How long to wait for systemd's jobs; at most 30000."}
      responses:
        200: {description: "Each machine on which the action has failed has an error.", schema: {$ref: UnitStatuses}}
        504: {$ref: Failure, description: "The action may have been carried out, so check before you retry."}

  /fleet/v1/journal/{name}:
    get:
      operationId: readJournal
      summary: Read or follow the journal of a unit on all of its machines
      x-role: viewer
      x-releaser: true
      parameters:
        - $ref: unitInPath
        - $ref: onlyMachine
        - $ref: lines
        - name: cursor
          in: query
          schema: {type: string}
          description: >-
            Returns the entries after those of an earlier response. The cursor holds the position on each machine, so every entry is
            returned exactly once, even after a machine was unreachable. An operator also gets the entries of machines that the unit
            has left since.
        - name: waitMs
          in: query
          schema: {type: integer}
          description: >-
            With cursor; at most 30000. The request blocks until there is a new entry, the unit moves, a machine has been unreachable
            for 2 seconds, or the time is up.
        - {name: fields, in: query, schema: {type: string, enum: [all]}, description: "Also the fields and entries that are not needed for display, such as Podman's events."}
        - $ref: past
        - $ref: followSinceUsec
        - $ref: stale
      responses:
        200: {description: "The entries, in time order.", schema: {$ref: Journal}}

  /fleet/v1/journals:
    post:
      operationId: readJournals
      summary: Read, search or follow the journals of up to 128 units
      description: >-
        The members lines, cursor, waitMs and fields are the parameters of GET /journal/{name}. With past, units may name destroyed
        units that the cluster still has events of, and a template stands for its removed replicas.
      x-role: viewer
      x-releaser: true
      parameters: [$ref: onlyMachine, $ref: label, $ref: past, $ref: followSinceUsec]
      requestBody:
        required: true
        schema:
          type: object
          properties:
            units: {$ref: Strings}
            lines: {type: integer, default: 10}
            cursor: {type: string}
            waitMs: {type: integer}
            fields: {type: string}
            sinceUsec: {$ref: Count, description: "Microseconds since 1970."}
            untilUsec: {$ref: Count, description: "Microseconds since 1970."}
            priorities: {type: integer, description: "A bit mask, in which bit N selects priority N."}
            pattern: {type: string, description: "A regular expression for the message."}
            oldestFirst: {type: boolean, description: "Returns the oldest entries first; continue with cursor."}
            run:
              type: integer
              description: >-
                Selects one run of a job, which is read from the machine where it ran: a number from GET /runs, -1 for the last run,
                or -2 for the one before it. The request must name exactly one unit.
            follow:
              $ref: Strings
              description: >-
                Patterns, and names of templates. Units that match them and the label parameters are added to units, and may be
                destroyed later.
      responses:
        200: {description: "The entries, in time order.", schema: {$ref: Journal}}

components:
  parameters:
    lines:
      name: lines
      in: query
      schema: {type: integer, default: 10}
      description: The number of the newest lines of each machine; at most 10000. A long line of a container has several entries.
    past: {name: past, in: query, schema: {type: string, enum: ["yes"]}, description: "Also reads the machines that the unit has left."}
    followSinceUsec:
      name: followSinceUsec
      in: query
      schema: {$ref: Count}
      description: askedUsec of the first response. A machine that is not in the cursor yet is read from that time on.

  schemas:
    UnitStatuses:
      type: object
      properties:
        units: {type: array, items: {$ref: UnitStatus}}
        left: {$ref: Strings, description: "The units that were omitted because of the size or time limit. Request them again."}
        unknown: {$ref: Strings, description: "The names that are not stored."}

    UnitStatus:
      type: object
      required: [name, desiredState, hash, global]
      properties:
        name: {type: string}
        desiredState: {$ref: UnitStage}
        quadletFile: {type: string, description: "Of a container or pod: the name of its Quadlet file."}
        image: {type: string, description: "Of a container: its Image=."}
        imageDigest: {type: string, description: "The digest that this revision runs, once a machine has resolved the tag."}
        imageResolvedBy: {type: array, items: {type: string}, description: "The ids of the machines that have named that digest."}
        release: {type: string, description: "The released tag that the digest belongs to, instead of the tag in image."}
        releaser: {type: string, description: "The user who has released it."}
        hash: {type: string}
        target: {type: string, description: "The machine on which the unit is placed."}
        global: {type: boolean}
        state: {$ref: Outcome, description: "Only the leader knows it."}
        reason: {type: string, description: "Why the unit has failed or is unplaced, or what it waits for."}
        quotedMachineID: {type: string, description: "The machine whose error the reason quotes; otherwise empty."}
        lastRun: {$ref: Run, description: "For a finished job."}
        mirror: {$ref: Mirror, description: "For a sticky unit that has a home."}
        problems: {type: array, items: {$ref: Problem}, description: "Up to ten of the unit and its template, and the errors of its machine and its home. Since 3.3.0."}
        problemsLeftOut: {$ref: Count}
        machinesLeftOut: {$ref: Count}
        machines:
          type: array
          items:
            type: object
            required: [machineID]
            properties:
              <<: &queriedMachine
                machineID: {type: string}
                hostname: {type: string}
                machineIP: {type: string}
                machineState: {$ref: MachineState}
                error: {type: string, description: "Why the machine has not responded, or what has failed there."}
              unit: {$ref: SystemdUnit}
              properties: {type: object, additionalProperties: {type: string}, description: "Only from POST /properties."}
              processes:
                type: array
                description: The first 64.
                items:
                  type: object
                  properties:
                    path: {type: string}
                    pid: {type: integer}
                    command: {type: string}
              processesLeftOut: {$ref: Count}
              journal: {type: array, items: {$ref: JournalEntry}}
              journalError: {type: string}
              volumeIsEmpty: {type: boolean, description: "With the parameter volume: the machine has it, and it has no file."}
              warnings: {$ref: Strings, description: "About the unit's credentials on this machine."}
              fleet:
                type: object
                description: The machine's last report, as in UnitState.
                properties:
                  result: {type: string}
                  error: {type: string}
                  skipped: {type: string}
                  lastExit: {type: string, description: "How the service ended before systemd restarted it (Restart=)."}
                  hash: {type: string}
                  generation: {$ref: Count}
                  launched: {type: boolean}

    SystemdUnit:
      type: object
      description: >-
        Properties of org.freedesktop.systemd1(5), as far as the unit's type has them; only the last reported states if the machine
        does not respond. Strings are cut to 512 bytes, and arrays to 8 items. Timestamps and nextElapse are microseconds since 1970.
      properties:
        id: {type: string}
        description: {type: string}
        loadState: {type: string}
        loadError: {type: string}
        activeState: {type: string}
        subState: {type: string}
        unitFileState: {type: string}
        fragmentPath: {type: string}
        dropInPaths: {$ref: Strings}
        documentation: {$ref: Strings}
        triggers: {$ref: Strings}
        triggeredBy: {$ref: Strings}
        needDaemonReload: {type: boolean}
        invocationID: {type: string}
        stateChangeTimestamp: {$ref: Count}
        activeEnterTimestamp: {$ref: Count}
        activeExitTimestamp: {$ref: Count}
        inactiveEnterTimestamp: {$ref: Count}
        inactiveExitTimestamp: {$ref: Count}
        execMainStartTimestamp: {$ref: Count}
        execMainExitTimestamp: {$ref: Count}
        nextElapse: {$ref: Count}
        result: {type: string}
        mainPID: {type: integer}
        controlPID: {type: integer}
        execMainPID: {type: integer}
        execMainCode: {type: integer}
        execMainStatus: {type: integer}
        statusText: {type: string}
        restarts: {$ref: Count}
        tasks: {$ref: Count}
        tasksMax: {$ref: Count}
        memory: {$ref: Count}
        cpuNSec: {$ref: Count}
        controlGroup: {type: string}
        connections: {$ref: Count}
        accepted: {$ref: Count}
        where: {type: string}
        what: {type: string}

    Journal:
      type: object
      required: [more]
      properties:
        name: {type: string}
        entries: {type: array, items: {$ref: JournalEntry}}
        cursor: {type: string}
        more: {type: boolean, description: "Further entries are already available."}
        machines: {type: array, items: {$ref: JournalMachine}}
        machinesLeftOut: {$ref: Count}
        run: {$ref: Count, description: "The number of the selected run."}
        followed: {$ref: Strings, description: "With follow: the new list of units."}
        unitsLeftOut: {type: boolean, description: "With follow: the list is full."}
        askedUsec: {$ref: Count, description: "With past: the leader's time, in microseconds since 1970."}
        notAsked:
          type: array
          description: With past, the machines that the unit has left and that cannot be read.
          items:
            type: object
            properties:
              name: {type: string}
              machineID: {type: string}
              hostname: {type: string}
              until: {$ref: Time}
              error: {type: string}

    JournalEntry:
      type: object
      description: >-
        As from journalctl -o json. The value of a field is a string; an array of bytes if it is not printable UTF-8; an array of such
        values if the field is repeated; or null if it is longer than 4096 bytes. A message is cut to 16384 bytes. _MACHINE_ID
        identifies the machine.
      additionalProperties:
        type: [string, array, "null"]
        items: {type: [integer, string, array, "null"], items: {type: integer}}

    JournalMachine:
      type: object
      properties:
        <<: *queriedMachine
        more: {type: boolean, description: "The machine has further entries."}
        searchedFrom: {$ref: Count, description: "The machine ran out of time before it could search older entries."}
        foreignLines: {type: boolean, description: "For jobs: lines with this identifier were omitted, because they are not the units'."}
        unattributedLines: {type: boolean, description: "For jobs: the omitted lines may be the job's own."}
        deletedLines: {type: boolean, description: "For jobs: the journal has deleted the entry at the cursor."}
        journalBegin:
          $ref: Time
          description: For jobs, without a cursor, the time of the oldest journal entry. A run that began earlier may have lost lines.
