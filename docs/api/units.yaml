# Create, read, change and destroy units, and wait for them.
paths:
  /fleet/v1/units:
    get:
      operationId: listUnits
      summary: List the units, sorted by name
      x-role: viewer
      x-releaser: true
      parameters:
        - name: names
          in: query
          schema: {type: string}
          description: Only the units with these names, separated by commas. Versions before 3.1.0 ignore it.
        - $ref: label
        - $ref: pageSize
        - $ref: nextPageToken
        - $ref: stale
      responses:
        200:
          description: A page of units.
          schema:
            type: object
            properties:
              units: {type: array, items: {$ref: Unit}}
              nextPageToken: {$ref: PageToken}
    post:
      operationId: changeUnits
      summary: Change up to 2000 units in one transaction
      description: >-
        A unit that fits on no machine is stored, and placed as soon as it fits; until then, its reason explains why. Units whose
        MachineOf= options form a cycle are refused (400). The message of an error begins with the unit, as in "unit b.service: ...".
      x-role: operator
      x-retries: true
      requestBody: {required: true, schema: {$ref: UnitChanges}}
      responses:
        200:
          description: The units in the order of the request, followed by those that prune has destroyed.
          schema:
            type: object
            properties:
              version: {$ref: Count, description: "The version of the cluster's data."}
              units: {type: array, items: {$ref: ChangedUnit}}
        409: {$ref: Failure, description: "A condition of the request does not hold, or replicas are down (see force)."}

  /fleet/v1/units/{name}:
    parameters: [$ref: unitInPath]
    get:
      operationId: getUnit
      summary: Read a unit
      x-role: viewer
      x-releaser: true
      parameters: [$ref: stale]
      responses:
        200: {description: "The unit. A global unit has no currentState here.", schema: {$ref: Unit}}
        404: {$ref: Failure, description: "The unit does not exist."}
    put:
      operationId: putUnit
      summary: Create or replace a unit, or change its desired state
      description: |
        Options and state are stored atomically, and concurrent requests for the same unit are serialized.
        New and replaced units follow the same rules, which are checked in this order:

        1. There is exactly one header "Content-Type: application/json" (415).
        2. The JSON is valid, name matches the path, and the name is valid (400).
        3. A unit that does not exist needs options (409).
        4. A new unit file needs valid options, and its MachineOf= must not form a cycle (400).
        5. An unchanged unit file needs a desiredState (409).
        6. The state is one of the three states, and inactive for a template without Replicas= (400).
      x-role: operator
      x-retries: true
      requestBody:
        required: true
        schema:
          type: object
          properties:
            name: {type: string}
            options: {type: array, items: {$ref: UnitOption}}
            desiredState: {$ref: UnitStage, description: "The default for a new unit file is inactive."}
      responses:
        201: {description: "The unit was created, or replaced because its unit file differs."}
        204: {description: "Only the desired state was set."}
    delete:
      operationId: destroyUnit
      summary: Destroy a unit
      x-role: operator
      x-retries: true
      responses:
        204: {$ref: Done}

  /fleet/v1/state:
    get:
      operationId: listUnitStates
      summary: List what the machines report about units, sorted by name and machine
      x-role: viewer
      x-releaser: true
      parameters:
        - $ref: onlyUnit
        - $ref: onlyMachine
        - {name: lost, in: query, schema: {type: string, enum: ["yes"]},
           description: "Also list the units that wait for a lost machine, with the sub-state `machine-lost`."}
        - {name: warnings, in: query, schema: {type: string, enum: ["yes"]},
           description: "Only states with `warning` or `probe`. A template in `unitName` then stands for its instances."}
        - $ref: label
        - name: fields
          in: query
          schema: {type: string}
          description: Only these members of each state, separated by commas; at most 32. Versions before 2.10.0 ignore it.
        - $ref: pageSize
        - $ref: nextPageToken
        - $ref: stale
      responses:
        200:
          description: A page of states.
          schema:
            type: object
            properties:
              states: {type: array, items: {$ref: UnitState}}
              nextPageToken: {$ref: PageToken}

  /fleet/v1/state/{name}:
    get:
      operationId: getUnitState
      summary: Read the state of a unit
      x-role: viewer
      x-releaser: true
      parameters: [$ref: unitInPath, $ref: stale]
      responses:
        200:
          description: The state on the machine on which the unit is placed, or else on the first machine that has it, or else {}.
          schema: {$ref: UnitState}

  /fleet/v1/wait:
    post:
      operationId: waitForUnits
      summary: Wait until at least one of the units meets a condition
      x-role: viewer
      x-releaser: true
      requestBody:
        required: true
        schema:
          type: object
          required: [units]
          properties:
            units: {$ref: Strings}
            until:
              type: string
              enum: [settled, placed, inactive, gone, rolled-out, prepared]
              default: settled
              description: |
                - settled: The unit is active, finished, failed or unplaced. Or it is loaded, inactive or gone, and that is its
                  desired state. A global unit has settled when it has settled on every machine that should run it.
                - placed: The unit is on a machine, fits on none, or will not be placed because it is inactive or gone.
                - inactive: The unit is not placed, and no machine still has it.
                - gone: As inactive, and the unit is destroyed.
                - rolled-out: No rollout of the unit is running.
                - prepared: As settled, or the unit's new revision is prepared and waits only for the end of a run.
            timeoutMs:
              type: integer
              default: 10000
              description: >-
                At most 60000. With 0, the current state is returned at once. The time counts from the arrival of the request, even
                if the leader changes.
            generations:
              type: object
              additionalProperties: {$ref: Count}
              description: "By unit, from POST /units. A unit meets the condition only if its reported state is at least that new."
      responses:
        200:
          description: The units that meet the condition or, at the timeout, all units. Repeat the request for the remaining ones.
          schema:
            type: object
            properties:
              units: {type: array, items: {$ref: AwaitedUnit}}

  /fleet/v1/services:
    get:
      operationId: listServices
      summary: List the announced services with their active instances, sorted by name
      description: Each port name of Announce= is also a service, with the ports of that name.
      x-role: viewer
      parameters: [$ref: label, $ref: pageSize, $ref: nextPageToken]
      responses:
        200:
          description: A page of services.
          schema:
            type: object
            properties:
              services: {type: array, items: {$ref: Service}}
              nextPageToken: {$ref: PageToken}

  /fleet/v1/urls:
    post:
      operationId: surveyURLs
      summary: Request all URLs that a change can affect
      description: >-
        A client sends it before and after a change, and compares the responses. The URLs are those of the changed units, of the
        units that depend on them, and of the applications of both; for a releaser, only those of the changed units' applications.
        At most 64 are requested, eight at a time, within 65 s. Since 3.3.0.
      x-role: operator
      x-retries: true
      x-releaser: true
      requestBody:
        schema:
          type: object
          properties:
            units: {type: array, items: {type: string}, description: The changed units. They need not exist.}
            credential: {type: string, description: The units that use this credential count as changed. Not for a releaser.}
            machines:
              type: array
              items: {type: string}
              description: The units on the machines with these IDs count as changed. Not for a releaser.
            unchanged: {type: array, items: {type: string}, description: Further units whose own URLs are requested.}
            only: {type: array, items: {type: string}, description: Leaves out all other URLs.}
            waitMs: {type: integer, default: 10000, description: "How long to wait for each URL, from 100 to 60000."}
            recall:
              type: string
              enum: [all, changed]
              description: >-
                Shortens the wait for a page that is known to be slow: to 100 ms for all of them, or to 2 s for those of the changed units
                that have no password.
      responses:
        200:
          description: The results. Below feature level 15, the object is empty.
          schema:
            type: object
            properties:
              rollbackArguments:
                type: object
                additionalProperties: {type: string}
                description: >-
                  With "only": for each changed unit whose file came with the newest release, its application, as fleetctl rollback takes it.
              urls:
                type: array
                items:
                  type: object
                  required: [url]
                  description: A URL without a result was not requested; name it in "only" of another request.
                  properties:
                    url: {type: string}
                    result: {type: string, enum: [served, failed, open, unknown, skipped], description: As in URLProbe.}
                    reason: {type: string, description: As in URLProbe.}
                    status: {type: integer, description: "The last status, after the redirects within the site. Behind a password or an allow-list, it is that of an instance."}
                    timedOut: {type: boolean, description: As in URLProbe.}
                    loop: {type: boolean, description: "The redirects do not end."}
                    own: {type: boolean, description: "With the status 503: an instance responds so, and not only the proxy."}
                    hash: {type: string, description: Of the newest file of the unit that publishes the URL. A releaser gets only its own.}
                    changed: {type: boolean, description: That unit is one of the changed ones.}
                    unaffected: {type: boolean, description: Only "unchanged" names that unit.}
                    hasServed: {type: boolean, description: The URL has served at some time.}
                    stopped: {type: boolean, description: That unit is not to run.}
                    startTimeoutMs: {type: integer, description: How long the URL may take to serve after the change.}
                    startUnlimited: {type: boolean, description: The unit's start has no timeout.}
                    slowStatus: {type: integer, description: 'With "recall", the status that the slow page has last given.'}
                    waitedStatus: {type: integer, description: A status that the unit has given for all of its time to serve.}
        403: {$ref: Failure, description: "A releaser has named a credential or a machine."}
        404: {$ref: Failure, description: "A releaser has named a unit that is not its own."}

  /fleet/v1/urls/{name}:
    parameters:
      - {name: name, in: path, required: true, description: The name of a unit., schema: {type: string}}
    get:
      operationId: listURLs
      summary: List the URLs of a unit's Publish=, with their states
      x-role: viewer
      x-releaser: true
      responses:
        200:
          description: The URLs of the newest revision.
          schema:
            type: object
            required: [urls]
            properties:
              urls: {type: array, items: {$ref: PublishedURL}}
              expected:
                type: array
                items:
                  type: object
                  required: [url]
                  properties:
                    url: {type: string}
                    rollbackTo:
                      type: integer
                      description: The revision that has served it last, if a rollback can reach it. 0 is the default of a rollback.
                description: >-
                  The URLs that have passed a probe with an earlier revision or another unit, but not with this revision. It is empty
                  while the unit is not to run. Since feature level 14.
              startTimeoutMs: {type: integer, description: How long a new copy may take to serve. Since feature level 14.}
              startUnlimited: {type: boolean, description: The unit's start has no timeout. Since 3.3.0.}
              entryHosts:
                type: array
                items:
                  type: object
                  required: [hostname, address]
                  properties:
                    hostname: {type: string}
                    address: {type: string, description: "Its metadata outer_ipv4, or else its IP address within the cluster."}
                description: >-
                  Up to 16 machines whose proxy runs on port 80 or 443, for a client that tries them from outside. A releaser gets none.
                  Since 3.3.0.
              lostProxies:
                type: string
                description: If the unit has PublishPassword= or PublishAllow=, the lost machines whose proxies may lack these rules.
        404: {$ref: Failure, description: "The unit does not exist."}
    post:
      operationId: probeURL
      summary: Request one of a unit's URLs through a proxy
      description: An entry host sends one GET to its own proxy. The cluster records the first success of each URL and revision. Since 3.2.0.
      x-role: operator
      x-retries: true
      x-releaser: true
      parameters:
        - name: waitMs
          in: query
          schema: {type: integer, default: 10000}
          description: How long the host waits for the response; from 10000 to 60000. Since 3.3.0.
      requestBody:
        schema:
          type: object
          properties:
            url: {type: string, description: The default is the first URL whose success is not recorded.}
      responses:
        200: {description: The result., schema: {$ref: URLProbe}}
        404: {$ref: Failure, description: "No unit of this name publishes the given URL."}

components:
  schemas:
    UnitOption:
      type: object
      description: >-
        A line of a unit file. A value must not end in a backslash that would join the next option to it, and a section name must
        not contain a newline.
      properties:
        section: {type: string}
        name: {type: string}
        value: {type: string}

    Unit:
      type: object
      required: [name, desiredState, hash, generation]
      properties:
        name: {type: string}
        options: {type: array, items: {$ref: UnitOption}}
        desiredState: {$ref: UnitStage}
        currentState: {$ref: UnitStage, description: "The state on the unit's machine. A template is always inactive: see its instances."}
        machineID: {type: string, description: "The machine on which the unit is placed."}
        hash: {type: string, description: "The hash of the unit file."}
        quadletFile: {type: string, description: "Of a container or pod: the name of its Quadlet file."}
        image: {type: string, description: "Of a container: its Image=."}
        imageDigest: {type: string, description: "The digest that this revision runs, once a machine has resolved the tag."}
        imageResolvedBy: {type: array, items: {type: string}, description: "The ids of the machines that have named that digest."}
        release: {type: string, description: "The released tag that the digest belongs to, instead of the tag in image."}
        releaser: {type: string, description: "The user who has released it."}
        releasedBy: {$ref: Strings, description: "The ReleasedBy= of the newest revision."}
        releaseImage: {type: string, description: "With releasedBy: the image that a release without a tag resolves."}
        taggedImage: {type: string, description: "The same for any container with a tag. Since 3.3.0, like the next three."}
        autoUpdate: {type: boolean, description: "It has AutoUpdate=registry, or that label. An operator may release it."}
        tagSpansMajors: {type: boolean, description: "taggedImage is a database, and its tag can move to another major version."}
        writesMount: {type: boolean, description: "The container or pod can write to a named volume, or to a path of its host."}
        generation: {$ref: Count, description: "Increases with every change that is requested for the unit."}
        reason: {type: string, description: "Explains the placement, or why there is none."}
        labels: {$ref: Labels}
        replicas: {$ref: Count, description: "For a template with replicas: the desired number."}
        replicaUnits: {$ref: Strings, description: "For a template with replicas: their names."}
        replicaOf: {type: string, description: "For a replica: its template."}
        result: {$ref: RunResult, description: "For a finished job."}
        need: {$ref: Need}

    UnitState:
      type: object
      properties:
        name: {type: string}
        machineID: {type: string}
        hash: {type: string}
        systemdLoadState: {type: string}
        systemdActiveState: {type: string}
        systemdSubState: {type: string}
        generation: {$ref: Count, description: "The newest generation that the machine has applied."}
        result: {type: string, description: "done, or the kind of failure."}
        error: {type: string}
        skipped: {type: string, description: "The unmet condition, if systemd has skipped the unit."}
        revision: {$ref: Count, description: "The newest revision with this hash, if the history has one."}
        copy:
          type: string
          enum: [current, held-back, being-replaced, replaced, stopping]
          description: >-
            Why the machine has the unit. held-back is a global unit that its rollout has not reached there. being-replaced runs
            until the current copy is healthy.
        probe: {type: string, enum: [pending], description: "The machine does not know yet whether the active unit serves."}
        warning: {type: string, description: "For people. For example, an announced port leads nowhere."}
        restarts: {$ref: Count, description: "How often systemd has restarted the unit (Restart=)."}
        restartedSecondsAgo: {$ref: Count}
        labels: {$ref: Labels}

    UnitChanges:
      type: object
      properties:
        units: {type: array, items: {$ref: UnitChange}}
        folders:
          $ref: Strings
          description: >-
            The names of the applied directories. The cluster identifies a directory by its name together with either its origin,
            or a unit that came from a directory of that name.
        origins: {$ref: Strings, description: "The locations of the folders, as HOST:PATH."}
        repositories: {$ref: Strings, description: "For each folder, the hashes by which fleetctl identifies its git repository."}
        prune:
          type: boolean
          description: >-
            Destroys the units that were applied from these directories earlier and are missing from the request. Refused (400) if
            more units are missing than remain. If the origin is the same, new units count as remaining.
        allAtOnce: {type: boolean, description: "All instances are updated at once, and the rollout only watches their health."}
        force:
          type: boolean
          description: >-
            Scales a template down even if replicas that remain are not active. Otherwise that is refused (409) if an active replica
            would be removed, unless the new number is 0 or allAtOnce is set. The error then has the reason replicas-down, and its
            detail has the names of those replicas, separated by spaces.
        expectMachines: {type: boolean, description: "Too few machines for a template with ReplicatedState=yes are only a warning."}
        source: {$ref: Source}
        allowSharing:
          type: boolean
          description: >-
            Allows a unit to join a service that another application publishes or needs, to write its data, or to replace its unit
            that has a URL or data. Otherwise that is refused (400).
        message: {type: string, description: "A message for the history."}
        ifVersion:
          $ref: Count
          description: >-
            The version of an earlier response. Refuses the request (409) if the unit file of one of the units, or of a unit that
            prune would destroy, has changed since.
        dryRun: {type: boolean, description: "Checks everything, and changes nothing."}
        noPreview: {type: boolean, description: "With dryRun: saves the time for restarts, runsAgain, unplaced and pauses."}
        divisible:
          type: boolean
          description: >-
            The client can send the units in several requests. While a unit has OnDisconnect=stop, a request gets 413 if it changes
            more than 2500 replicas in one step for each second of agent_ttl. If its units do not depend on each other, a divisible
            request then has the reason too-many-replicas. The detail has each unit's number of replicas, separated by spaces.

    UnitChange:
      type: object
      required: [name]
      properties:
        name: {type: string}
        options:
          type: array
          items: {$ref: UnitOption}
          description: >-
            Creates the unit or replaces its unit file. Without options, an instance that does not exist is created from its
            template, which must be stored or be part of the same request.
        desiredState: {$ref: UnitStage, description: "Without it, a new unit is inactive, and an existing unit keeps its state."}
        again:
          type: boolean
          description: >-
            With the desired state launched, starts the unit again if it has failed, has finished, or was stopped on its machine.
            It has no effect on a running unit.
        ifAbsent: {type: boolean, description: "Refuses the request (409) if the unit exists."}
        ifHash: {type: string, description: "Refuses the request (409) unless the stored unit file has this hash."}
        ifLaunchedBy:
          $ref: Count
          description: Refuses the request (409) if the unit, or one of its replicas, was started after this version of the data.
        destroy: {type: boolean, description: "Destroys the unit. A single replica cannot be destroyed (400)."}
        restart:
          type: boolean
          description: >-
            Restarts the unit exactly once on each of its machines, even if a leader or a daemon fails meanwhile. A unit that is
            loaded, failed or finished is started. Refused (400) if the unit is inactive, or if the same request changes it in
            another way. To wait for the restart, pass the generation of the response to POST /wait. Together with apply, it starts
            a rolling restart if the unit has Update* options. That is refused (400) while a rollout of the unit is paused, unless
            allAtOnce is set.
        stop:
          type: boolean
          description: >-
            Sets the desired state to loaded, and stops the unit once on each of its machines. Unlike desiredState alone, this also
            stops a loaded unit that systemd has started for another unit. Refused (400) if the unit is inactive, or if the same
            request changes it in another way.
        replicas:
          $ref: Count
          description: >-
            Sets the number of replicas. Refused (400) if the unit is not a template. The desired state of such a template is that
            of its replicas, and restart, stop and options apply to all of them.
        apply:
          type: boolean
          description: >-
            Compares the stored unit with options, and changes only what differs. A new unit gets the given desired state. A running
            unit is updated by a rollout. A loaded unit stays loaded. A launched service becomes loaded if the request asks for that
            and has a timer that starts it, unless it is a running daemon; this stops no run. The update of a running unit is refused
            (400) if the new MachineID= and MachineMetadata= match no registered machine while the current ones do, or if an
            instance would fit on no machine because of a larger reservation or stricter placement rules.
        handOver:
          type: boolean
          description: >-
            With destroy, for a Compose service that the request applies in its other form, as NAME@.service for NAME.service or the
            reverse. If the two can run side by side, the unit is destroyed when the other one is healthy. Versions before 3.3.0 ignore it.
        expectedData:
          $ref: Strings
          description: >-
            Up to 256 volumes of the unit that should exist already, each as volume:NAME. The response names the missing ones in
            absentData, and the change is made all the same. Versions before 3.3.0 ignore it.
        folder:
          $ref: Count
          description: The index of the unit's directory in folders, from 0. A unit belongs to the directory that it was last applied from.

    ChangedUnit:
      type: object
      description: The response to a repeated request lacks the members that describe the earlier state, such as created and action.
      required: [name]
      properties:
        name: {type: string}
        hash: {type: string}
        desiredState: {$ref: UnitStage}
        generation: {$ref: Count}
        created: {type: boolean}
        destroyed: {type: boolean}
        warnings:
          $ref: Strings
          description: For example about a Needs= that no unit provides, or a global unit whose announced port is taken on a machine.
        lacksServiceNetwork: {type: boolean, description: "The unit is a container with Needs= and no Network=, and the cluster has no service network."}
        missesData: {type: boolean, description: "A machine has data of a name that the sticky unit uses, and the unit may start elsewhere. A warning names the machine."}
        handsOver: {type: boolean, description: "With handOver: the unit is not destroyed yet, and runs until its other form is healthy."}
        absentData: {$ref: Strings, description: "The names in expectedData that no home has, and of which no machine that responds has data."}
        taken: {type: boolean, description: "The request takes the unit from another application. A warning names both."}
        directory: {type: string, description: "With apply and without folder, if the unit changes: the directory of its application."}
        application: {type: string, description: "With apply, unless it is a dry run: the ID of the unit's application. Since 3.3.0."}
        applicationName: {type: string}
        releaseNumber: {$ref: Count, description: "With apply: the release of its application that has changed or added the unit."}
        pausedRevision: {$ref: Count, description: "With restart and allAtOnce: the revision whose rollout stays paused."}
        action:
          type: string
          enum: [unchanged, created, started, changed]
          description: With apply. An inactive unit with the same unit file is started.
        revision: {$ref: Count, description: "With apply, if there is a rollout to wait for."}
        fileReplicas: {$ref: Count, description: "With apply: the number of replicas in the unit file."}
        replicas: {$ref: Count, description: "With apply: the number of replicas in effect."}
        replicasBefore: {$ref: Count, description: "With apply, if the template had replicas."}
        failure: {type: string, description: "For an unchanged unit: an instance that has failed, has no machine or was skipped, and why.
          For a restart: why the unit is left as it is."}
        affectsOthers: {type: boolean, description: "One of the warnings is about a unit of another application."}
        restorePoint:
          type: object
          description: The unit file waits for this update in one stop. Follow it with GET /restore-points before any other wait.
          required: [id, applicationName]
          properties: {id: {$ref: Count}, applicationName: {type: string}}
        stopsApplication: {type: string, description: "In a dry run: the unit's RollbackWithState= would stop this application."}
        restartedBy: {type: string, description: "With apply: systemd restarts the unit together with this one."}
        waiting: {type: string, description: "For an unchanged unit: an instance that has not settled, and why."}
        waitsForNeeds: {type: boolean, description: "An instance waits for a service or a job."}
        retried: {type: boolean, description: "With apply or replicas: the unit file is unchanged, and what had failed is tried again."}
        pausedAt: {$ref: Count, description: "With apply, if the rollout of an unchanged unit stays paused: since when, in milliseconds since 1970."}
        restarts: {$ref: Count, description: "In a dry run of apply: the running instances that would restart; 1 for a global unit."}
        runsAgain: {type: boolean, description: "In a dry run of apply: whether the unit's command would run again."}
        pauses: {type: boolean, description: "In a dry run of apply: the rollout would pause after its canary, or stay paused."}
        plannedMachineID: {type: string, description: "In a dry run of apply: the machine that a single unit would newly get."}
        unplaced: {type: string, description: "In a dry run of apply: why an instance would fit on no machine."}

    AwaitedUnit:
      type: object
      required: [name, settled, state]
      properties:
        name: {type: string}
        settled: {type: boolean, description: "The unit meets the condition."}
        state: {$ref: Outcome}
        activeState: {type: string}
        subState: {type: string}
        machineID: {type: string, description: "The unit's machine; for a job whose final run has ended, the machine of that run."}
        machineIP: {type: string}
        hostname: {type: string}
        reason: {type: string, description: "Why the unit has failed or is unplaced, or what it waits for."}
        scheduler: {type: string, description: "The external scheduler that has to place or move the unit."}
        need: {$ref: Need}
        prepareTimeoutMs: {$ref: Count, description: "The PrepareTimeoutSec= of a waiting unit that needs a preparation."}
        result: {$ref: RunResult, description: "For a job whose final run has ended."}
        exitStatus: {$ref: Count, description: "The exit status of that run."}
        wanted: {$ref: Count, description: "For a global unit: the number of machines that should run it."}
        done: {$ref: Count, description: "For a global unit: the number of machines on which it has settled."}
        machines: {$ref: MachineReasons, description: "Why each machine does not fit an unplaced unit, or where a global unit has failed."}
        unheard: {$ref: MachineReasons, description: "Unreachable machines that may still run the unit, even if it was destroyed or has moved."}
        skipped: {$ref: MachineReasons, description: "The machines on which systemd has skipped the unit, with the unmet condition."}
        unfit: {$ref: MachineReasons, description: "For a global unit that has settled: the machines that it does not match."}
        machinesLeftOut:
          $ref: Count
          description: Once a response has 4096 machines, each further list has only its first entry. This counts the omitted ones.

    MachineReasons:
      type: array
      items:
        type: object
        required: [machineID]
        properties:
          machineID: {type: string}
          hostname: {type: string}
          machineState: {$ref: MachineState}
          reason: {type: string}

    Service:
      type: object
      required: [name, dnsName, address, ports, units, instances]
      properties:
        name: {type: string}
        dnsName: {type: string}
        address: {type: string, description: "The service address; empty if service_network is not set."}
        ports: {$ref: Ports}
        units: {$ref: Strings}
        urls: {type: array, items: {$ref: PublishedURL}}
        instances:
          type: array
          items:
            type: object
            required: [unit, machineID, hostname, addresses, ports, leaving]
            properties:
              unit: {type: string}
              machineID: {type: string}
              hostname: {type: string}
              addresses: {$ref: Strings}
              ports: {$ref: Ports}
              leaving:
                type: boolean
                description: The instance is about to leave its machine. The DNS name resolves to it only if there is no other instance.

    PublishedURL:
      type: object
      required: [url, service, state, certificate]
      properties:
        url: {type: string}
        service: {type: string, description: "In an application, it is empty for a releaser that may not know of the unit."}
        state: {$ref: DeliveryState}
        certificate:
          type: string
          enum: [valid, pending, expired, none]
          description: Of the credentials publish.cert.* and publish.own.*. The chain is not verified. It is "none" for http.
        certificateEnd: {type: integer, description: Milliseconds since 1970.}
        reason: {type: string, description: What the URL lacks. Absent if it is served as it should be.}

    URLProbe:
      type: object
      required: [result]
      properties:
        result:
          type: string
          enum: [served, failed, open, unknown, skipped]
          description: >-
            It is "served" for a status below 500, but "open" if the proxy has not asked for the URL's PublishPassword=. It is
            "unknown" if no request can be sent at the moment, and "skipped" if another attempt would not help.
        reason: {type: string}
        status: {type: integer, description: 'With "failed", the status of the response, if there is one. Since 3.3.0.'}
        timedOut: {type: boolean, description: 'With "failed": there was no response within waitMs. Since 3.3.0.'}

    DeliveryState:
      type: string
      enum: [active, pending, failed, unknown, unused, unserved]
      description: >-
        Whether the launched services that load a credential, such as the route table, run with its value. It is "unknown" if a
        machine does not respond, and "unused" if there is no such service. For a URL, the units in their PropagatesReloadTo= must
        run, too; it is "unserved" if the proxies have its route, but no instance serves it.

    Ports:
      type: array
      items:
        type: object
        required: [name, port, protocol]
        properties:
          name: {type: string}
          port: {type: integer}
          protocol: {type: string, enum: [tcp, udp]}
