# Where units run and why: explanations, rebalancing, homes of sticky units, and external schedulers.
paths:
  /fleet/v1/explain/{name}:
    get:
      operationId: explainPlacement
      summary: Explain the placement of a unit
      x-role: viewer
      x-scheduler: true
      parameters: [$ref: unitInPath, $ref: stale]
      responses:
        200: {description: "The explanation.", schema: {$ref: Explanation}}

  /fleet/v1/rebalance:
    get:
      operationId: planRebalance
      summary: List the moves that would balance the cluster
      x-role: viewer
      parameters:
        - {name: max, in: query, schema: {type: integer, default: 1000, maximum: 1000}}
        - $ref: stale
      responses:
        200:
          description: The moves in order. Each is planned as if the earlier ones had been made.
          schema:
            type: object
            required: [moves, more, obstacle]
            properties:
              moves:
                type: array
                items:
                  type: object
                  required: [unit, from, to, handover]
                  properties:
                    unit: {type: string}
                    from: {type: string, description: "A machine ID."}
                    to: {type: string, description: "A machine ID."}
                    reason: {type: string}
                    handover: {type: boolean, description: "false if the unit must stop on its old machine before it starts on the new one."}
              more: {type: boolean, description: "There may be further moves. In a large cluster, the leader plans only a few at a time."}
              obstacle: {type: string, description: "Why no move can begin now; otherwise empty."}
    post:
      operationId: makeRebalanceMove
      summary: Make the first move of GET /rebalance
      description: Use POST /wait to wait until the unit is active on the new machine and stopped on the old one.
      x-role: operator
      x-retries: true
      requestBody:
        required: true
        schema:
          type: object
          required: [unit, to]
          properties:
            unit: {type: string}
            to: {type: string, description: "A machine ID."}
      responses:
        204: {description: "The move is committed, or the unit is already placed there."}
        409: {$ref: Failure, description: "The plan has changed, or there is an obstacle. Get the moves again."}

  /fleet/v1/homes:
    get:
      operationId: listHomes
      summary: List the homes of sticky units
      description: See LOCAL STATE in fleet.unit(5).
      x-role: viewer
      parameters:
        - {name: unit, in: query, schema: {type: string}, description: "Only this unit."}
        - {name: data, in: query, schema: {type: string}, description: "Only the units that may have written this directory, volume:NAME or path."}
        - $ref: onlyMachine
        - $ref: stale
      responses:
        200:
          description: At most 1000 homes.
          schema:
            type: object
            required: [homes]
            properties:
              homes:
                type: array
                items:
                  type: object
                  required: [unit, machineID, destroyed]
                  properties:
                    unit: {type: string}
                    machineID: {type: string}
                    hostname: {type: string}
                    destroyed: {type: boolean}
                    directories: {$ref: Strings, description: "The directories below /var/lib that must exist."}
                    ifLost: {type: string, description: "Advice for a person: how to run the unit again if this home will not return."}
                    leftByApplication: {type: boolean, description: "The destroyed unit was part of an application."}
                    leftData: {$ref: Strings, description: "The directories, volumes and paths that the destroyed unit may have written."}
                    staysInDrain: {type: boolean, description: "The unit fits on no other machine, and its replicated data stays available without it."}
              leftOut: {$ref: Count}
    post:
      operationId: moveHome
      summary: Give a sticky unit a new home, like fleetctl move
      description: Needs feature level 9.
      x-role: operator
      x-retries: true
      requestBody:
        required: true
        schema:
          type: object
          required: [unit, state]
          properties:
            unit: {type: string}
            state:
              type: string
              enum: [empty, copied, imported]
              description: "With imported, a unit that is on no machine, or does not exist yet, gets its first home. That needs feature level 13."
            machineID: {type: string, description: "Optional with the state empty."}
      responses:
        200:
          description: The new home.
          schema:
            type: object
            properties:
              machineID: {type: string}
              version: {$ref: Count}
              desiredState: {$ref: UnitStage}
              generation: {$ref: Count}
              warnings: {$ref: Strings, description: "For people: the units that keep using the data on the old machine."}
              oldHomeIsGone: {type: boolean, description: "The machine that the unit has left is lost, or was removed."}
              stranded: {$ref: Strings, description: "Sticky units that name this one in MachineOf= and have another home."}
        409: {$ref: Failure, description: "The unit has no home or does not fit, or the machine's directories contradict state."}

  /fleet/v1/moves:
    get:
      operationId: listMoves
      summary: List the moves that copy state, the ended ones first
      x-role: viewer
      parameters:
        - {name: unit, in: query, schema: {type: string}, description: "Only moves that include this unit."}
        - {name: mirrors, in: query, schema: {type: string, enum: ["yes"]}, description: "Also the present mirrors, with the phase kept."}
        - $ref: stale
      responses:
        200:
          description: A move that is done stays until its old copy is deleted. A failed one stays until the unit's next move.
          schema:
            type: object
            required: [moves]
            properties:
              moves: {type: array, items: {$ref: StateMove}}
    post:
      operationId: moveState
      summary: Begin or cancel a move of a sticky unit with its state, like fleetctl move
      description: Needs feature level 12. If the unit is moving to that machine already, the response has that move.
      x-role: operator
      x-retries: true
      requestBody:
        required: true
        schema:
          type: object
          required: [unit]
          properties:
            unit: {type: string}
            machineID: {type: string, description: "Without it, the leader chooses."}
            cancel: {type: boolean}
            mirror: {type: boolean, description: "Start on the mirror's copy, and lose the later writes. Needs feature level 13."}
            kept: {$ref: Count, description: "Start on the copy that the failover or mirror with this id has left. Needs feature level 14."}
            dryRun: {type: boolean}
            allowSetuid: {type: boolean, description: "Accept set-uid and set-gid files and file capabilities from a machine that is not trusted. Needs feature level 13."}
      responses:
        200:
          description: The move has begun.
          schema: {$ref: StateMove}
        204: {description: The move is cancelled.}
        409: {$ref: Failure, description: "The unit or one of the two machines has failed a check. Nothing has changed."}

  /fleet/v1/restores:
    post:
      operationId: recordRestore
      summary: Record that fleet-data has replaced the data of a unit's group
      description: Needs feature level 15. It changes no home. The mirror goes on, but no failover uses its copy before the next round.
      x-role: operator
      x-retries: true
      requestBody:
        required: true
        schema:
          type: object
          required: [unit, id, machineID]
          properties:
            unit: {type: string}
            id: {$ref: Count, description: "That of fleet-data install."}
            machineID: {type: string, description: "The machine with the restored data."}
            kept: {$ref: Strings, description: "What fleet-data kept prints on the home. GET /moves lists that copy until it is deleted."}
            keptOnTarget: {type: boolean, description: "Record only that machineID, which is not the home, keeps these directories. Send it before the home's request."}
            undoes: {$ref: Count, description: "The restore whose kept data is in place again."}
      responses:
        200:
          description: The restore is recorded.
          schema:
            type: object
            required: [settled]
            properties:
              settled: {type: boolean, description: "That machine is the undisputed home of all these units. Otherwise continue with POST /homes."}
        409: {$ref: Failure, description: "The unit has no home, is being moved, or lacks one of the directories."}

  /fleet/v1/clean-moved:
    post:
      operationId: cleanMoved
      summary: Delete the old copy that a move has left, and forget the move
      x-role: operator
      requestBody:
        required: true
        schema:
          type: object
          required: [unit]
          properties:
            unit: {type: string}
            id: {$ref: Count}
            force: {type: boolean, description: "Delete the copy without a look at it and at the data of the present home."}
            displaced: {type: boolean, description: "Instead of the copy of the move id, delete the data that restores have displaced."}
            dryRun: {type: boolean, description: "Make all checks, and delete nothing. Needs feature level 15: a leader before 3.3.0 ignores it, and deletes."}
      responses:
        200:
          description: The move is forgotten.
          schema:
            type: object
            properties:
              displaced: {$ref: Count, description: "The displaced copies that were deleted."}
              displacedOn: {$ref: Strings, description: "The host names of their machines."}
              displacedCopies: {$ref: DisplacedCopies}
              machineRemoved: {type: boolean, description: "Nothing was deleted, because the machine is no member any more."}
              warnings: {$ref: Strings, description: "For people: the checks that an older machine has left out."}
        409: {$ref: Failure, description: "The move is not done, a home does not respond, or the deletion may lose data."}

  /fleet/v1/data:
    get:
      operationId: listData
      summary: List the data of the sticky units that have a home
      description: A unit with MayRead=data needs no role on /run/fleet/units.sock, and gets the units whose home is its machine.
      x-role: viewer
      parameters:
        - {name: destroyed, in: query, schema: {type: string}, description: "With yes, also the data that destroyed units have left."}
        - $ref: pageSize
        - $ref: nextPageToken
      responses:
        200:
          description: A page of units, by name.
          schema:
            type: object
            properties:
              nextPageToken: {$ref: PageToken}
              clusterID: {type: string}
              data:
                type: array
                items:
                  type: object
                  required: [name, application, machineID, hostname, directories, paths, hasUnknown, dynamicUser, group]
                  properties:
                    name: {type: string}
                    application: {type: string, description: "Its name, or empty."}
                    applicationDirectory: {type: string, description: "Of a destroyed unit: the directory of its application."}
                    machineID: {type: string, description: "The home."}
                    hostname: {type: string}
                    directories: {$ref: Strings, description: "State directories and volumes, as in GET /homes."}
                    paths: {$ref: Strings, description: "Other directories of the host that the unit writes."}
                    hasUnknown: {type: boolean, description: "fleet cannot name all its data, or shares a directory with it."}
                    dynamicUser: {type: boolean}
                    destroyed: {type: boolean, description: "The unit no longer exists. Its group is empty, and dynamicUser is false."}
                    replicated: {type: boolean, description: "The unit has ReplicatedState=yes."}
                    updating: {type: boolean, description: "Its application is being updated in one stop, or returns from that."}
                    updateMark: {type: string, description: "If it changes during a copy, that may have half of such an update."}
                    neededBy: {$ref: NeededBy, description: "Not for MayRead=data."}
                    targets: {$ref: Strings, description: "The IDs of up to 32 machines on which the unit fits. Not for MayRead=data."}
                    restores:
                      type: array
                      description: The restores whose replaced data is kept, with its machine. Not for MayRead=data.
                      items: {type: object, required: [id, machineID], properties: {id: {$ref: Count}, machineID: {type: string}}}
                    group:
                      type: object
                      description: The unit with all that are tied to it or use its data. A consistent copy must freeze them together.
                      required: [units, directories, requiredCount]
                      properties:
                        units: {$ref: Strings}
                        directories: {$ref: Strings, description: "None is inside another one."}
                        requiredCount: {$ref: Count, description: "The first directories must exist. No unit has run with the others."}

  /fleet/v1/mirrors:
    get:
      operationId: listMirrors
      summary: List the sticky units that have a home, with their mirrors
      x-role: viewer
      parameters:
        - {name: unit, in: query, schema: {type: string}, description: "Only this unit."}
        - $ref: pageSize
        - $ref: nextPageToken
      responses:
        200:
          description: A page of units, by name.
          schema:
            type: object
            properties:
              nextPageToken: {$ref: PageToken}
              mirrors: {type: array, items: {$ref: Mirror}}

  /fleet/v1/clean:
    post:
      operationId: cleanHome
      summary: Delete the state directories of a unit on its home, and forget the home
      description: Needs feature level 9.
      x-role: operator
      requestBody:
        required: true
        schema:
          type: object
          required: [unit]
          properties:
            unit: {type: string}
            directories: {$ref: Strings, description: "Further data of the home to delete: see canCleanByName of an application."}
            force: {type: boolean, description: "Delete the data although another running application needs it."}
            displaced: {type: boolean, description: "Also delete the data that restores have displaced on other machines."}
            dryRun: {type: boolean, description: "Make all checks, and delete nothing. Needs feature level 15: a leader before 3.3.0 ignores it, and deletes."}
      responses:
        200:
          description: What was deleted.
          schema:
            type: object
            properties:
              machineID: {type: string}
              directories: {$ref: Strings}
              mirrors: {$ref: Strings, description: "Of a dry run: the IDs of the machines whose mirrors would end."}
              displaced: {$ref: Count, description: "The copies that restores had displaced."}
              displacedOn: {$ref: Strings, description: "The host names of their machines."}
              displacedCopies: {$ref: DisplacedCopies}
              warnings: {$ref: Strings, description: "For people: the units that depend on the data."}
        409: {$ref: Failure, description: "The unit is started, another application needs the data, or the machine does not respond."}
        504: {$ref: Failure, description: "The outcome is unknown."}

  /fleet/v1/cluster:
    get:
      operationId: readCluster
      summary: Read all machines and units, for an external scheduler
      x-role: viewer
      x-scheduler: true
      parameters:
        - {name: after, in: query, schema: {$ref: Count}, description: "Blocks until the index is greater than this, or for waitMs."}
        - {name: waitMs, in: query, schema: {type: integer, default: 30000}, description: "At most 60000."}
        - {name: scheduler, in: query, schema: {type: string}, description: "Excludes the units of all other schedulers."}
        - $ref: nextPageToken
      responses:
        200:
          description: A response of more than 1 MiB has pages. They come from one snapshot, which the leader keeps for 30 s.
          schema: {$ref: Cluster}
        404: {$ref: Failure, description: "The snapshot is gone. Start again from the first page."}

  /fleet/v1/placements:
    post:
      operationId: placeUnits
      summary: Place up to 2000 units, as an external scheduler
      description: A unit that is already on another machine is moved, as in a drain.
      x-role: operator
      x-scheduler: true
      x-retries: true
      requestBody:
        required: true
        schema:
          type: object
          required: [index, scheduler, placements]
          properties:
            index: {$ref: Count, description: "The index of the response of GET /cluster on which the decision is based."}
            scheduler: {type: string, description: "The Scheduler= of the units."}
            placements:
              type: array
              items:
                type: object
                required: [unit, machine]
                properties:
                  unit: {type: string}
                  machine: {type: string, description: "An ID or a host name. An empty text removes the unit from its machine."}
      responses:
        200:
          description: >-
            Each unit is placed, or refused with a reason: it has changed since that index, belongs to another scheduler, or does
            not fit.
          schema:
            type: object
            required: [index]
            properties:
              index: {$ref: Count}
              placements:
                type: array
                items:
                  type: object
                  required: [unit, placed]
                  properties:
                    unit: {type: string}
                    placed: {type: boolean}
                    machineID: {type: string}
                    reason: {type: string}

components:
  schemas:
    Mirror:
      type: object
      required: [unit, home, homeID, mirror, mirrorID, state, hasCopy, ageSeconds, failover, lossSeconds, reason, fault, pauseMs, doneBytes, totalBytes]
      properties:
        unit: {type: string}
        service: {type: string, description: "Only in an ApplicationStatus: the unit without the application's prefix."}
        notices: {type: array, items: {$ref: Notice}, description: "Only in an ApplicationStatus: those about the unit, such as its backup."}
        home: {type: string, description: "The host name."}
        homeID: {type: string}
        mirror: {type: string, description: "The host name, or empty."}
        mirrorID: {type: string}
        state: {type: string, enum: [none, replicated, unstarted, copying, ready, behind, failing, unfit], description: "See list-mirrors in fleetctl(1)."}
        hasCopy: {type: boolean, description: "The mirror has a complete copy."}
        copyUnknown: {type: boolean, description: "The mirror may have a copy: its machine was lost before the present leader could ask it."}
        ageSeconds: {type: [integer, "null"], description: "Of that copy, rounded up."}
        failover: {type: string, enum: [automatic, manual, replicated, none], description: "What follows if the home is lost now. replicated: other instances keep the data available. none: no mirror has a copy."}
        lossSeconds: {type: [integer, "null"], description: "An automatic failover would lose the writes of at most this time."}
        reason: {type: string, description: "For people: why the failover would not be automatic."}
        fault: {type: string, description: "For people: why the mirror does not work."}
        pauseMs: {type: [integer, "null"], description: "Of the last round that froze the unit."}
        doneBytes: {$ref: Count, description: "Of the present round."}
        totalBytes: {$ref: Count}
    DisplacedCopies:
      type: array
      description: The first 32 of these copies on each machine. Since 3.3.0.
      items:
        type: object
        required: [machineID, path]
        properties:
          machineID: {type: string}
          path: {type: string}
          restoreID: {$ref: Count, description: "Absent if a move has displaced the data."}
    StateMove:
      type: object
      required: [id, unit, units, from, to, phase]
      properties:
        id: {$ref: Count, description: "0 in a dry run."}
        unit: {type: string}
        units: {type: object, additionalProperties: {$ref: UnitStage}, description: "All units that move, with their desired states."}
        directories: {$ref: Strings, description: "Below /var/lib, or volume:NAME."}
        from: {type: string}
        to: {type: string}
        phase: {type: string, enum: [copying, stopping, installing, retiring, done, discarding, failed, kept], description: "kept: the machine in to has the copy of an earlier mirror."}
        kind: {type: string, enum: [to-mirror, failover, revert, restore, restore-point], description: "revert: it installs a kept copy. restore: from keeps the data that a restore or a return has replaced. restore-point: from keeps a part of one, and nothing has moved. Absent for a move that uses no mirror."}
        restoreID: {$ref: Count, description: "Of a restore or a restore point: the id in the names of its directories."}
        ofFailedRelease: {type: boolean, description: "Of a restore: the copy is the data of a release that has returned before any client could write."}
        onTrial: {type: boolean, description: "The units return if one fails on the target. Absent once they are healthy there."}
        returnObstacle: {type: string, description: "For people: why the units cannot return yet."}
        undoes: {$ref: Count, description: "Of a return: the id of the move whose units have failed."}
        remark: {type: string, description: "For people: the cause of a return, or the warning of a failover or a revert."}
        loss: {type: string, description: "For people: what a failover loses."}
        lossSeconds: {$ref: Count, description: "A failover loses the writes of at most this time. Absent if that is unknown."}
        status: {type: string, description: "For people."}
        reason: {type: string, description: "Why the move has failed, or has not put the old copy aside."}
        pass: {$ref: Count, description: "Over the present directory. The bytes are those of this pass."}
        doneBytes: {$ref: Count}
        totalBytes: {$ref: Count}
        warnings: {$ref: Strings, description: "For people: the data and units that stay behind, and the checks that an older machine leaves out."}
    Explanation:
      type: object
      required: [name]
      properties:
        name: {type: string}
        target: {type: string, description: "The machine on which the unit is placed."}
        reason: {type: string}
        rollout: {type: string, description: "For people: which revision the unit has, and what its rollout waits for."}
        machines:
          type: array
          items:
            type: object
            required: [machineID, units, reason]
            properties:
              machineID: {type: string}
              hostname: {type: string}
              units: {$ref: Count}
              instances: {$ref: Count, description: "For a unit with placement options: the other instances of its template here."}
              reservedPercent: {$ref: Count, description: "For a unit with a reservation: the reserved part of the machine, with this unit."}
              reason: {type: string, description: "Why the unit does not fit, or that it has recently failed here too often. Empty if it fits."}
              wanted: {type: boolean, description: "true if the unit should be on this machine; otherwise left out."}
              allowed: {type: boolean, description: "false if MachineID= or MachineMetadata= excludes the machine; otherwise left out."}

    Cluster:
      type: object
      required: [index, machines, units]
      properties:
        index:
          $ref: Count
          description: >-
            Increases with every change of units and machines. It does not increase with new measurements, or when a unit has finished
            stopping and released its memory.
        machines:
          type: array
          items:
            type: object
            required: [id, state]
            properties:
              id: {type: string}
              hostname: {type: string}
              metadata: {$ref: Metadata}
              state: {$ref: MachineState}
              availability: {$ref: Availability}
              installedMemory: {$ref: Count}
              reservedMemory: {$ref: Count}
              reservedCpuPercent: {$ref: Count}
              freeMemory: {$ref: Count, description: "What can still be reserved; left out if the machine does not report its capacity."}
              freeCpuPercent: {$ref: Count}
        units:
          type: array
          items:
            type: object
            required: [name, desiredState, generation, hash]
            properties:
              name: {type: string}
              desiredState: {$ref: UnitStage}
              machineID: {type: string}
              generation: {$ref: Count}
              hash: {type: string}
              scheduler: {type: string}
              waits: {type: boolean, description: "The unit should run, but is not placed."}
              options: {type: array, items: {$ref: UnitOption}, description: "The options of [X-Fleet], without the section."}
              reservedMemory: {$ref: Count}
              reservedMemoryPercent: {type: number, description: "Relative to installedMemory."}
              reservedCpuPercent: {$ref: Count}
        nextPageToken: {$ref: PageToken}
