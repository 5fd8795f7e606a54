# What would happen if machines were lost or drained, or if units changed.
paths:
  /fleet/v1/plan:
    post:
      operationId: planScenario
      summary: Plan a loss, a drain or a change of units, without changing anything
      description: >-
        All parts of the request are assumed to happen at once. An empty object plans the present state. The leader first asks the
        machines, for one second at most, how much memory their units use. It plans for 10 seconds at most.
      x-role: viewer
      requestBody:
        required: true
        schema:
          type: object
          properties:
            lose: {$ref: Strings, description: "Machine IDs, or KEY=VALUE for all machines with this metadata."}
            drain: {$ref: Strings, description: "The same."}
            loseAny: {type: boolean, description: "Also tries the loss of each machine, one at a time."}
            loseAnyBy: {type: string, description: "The same for each value of this metadata key."}
            units: {type: array, items: {$ref: UnitChange}, description: "As in POST /units. Each needs apply or destroy."}
            folders: {$ref: Strings, description: "As in POST /units."}
            repositories: {$ref: Strings, description: "As in POST /units."}
            origins: {$ref: Strings, description: "As in POST /units."}
            allowSharing: {type: boolean, description: "As in POST /units."}
            prune: {type: boolean, description: "As in POST /units."}
            allAtOnce: {type: boolean, description: "As in POST /units."}
      responses:
        200: {description: "The plan, also if units would get no machine.", schema: {$ref: Plan}}
        400: {$ref: Failure, description: "POST /units would refuse the units."}
        404: {$ref: Failure, description: "There is no such machine, or no machine has the metadata."}

  /fleet/v1/survival/{id}:
    parameters:
      - {name: id, in: path, required: true, schema: {type: string}}
    get:
      operationId: getSurvival
      summary: Tell whether an application survives the loss of any one machine
      description: >-
        It survives if each of its services then runs somewhere without the help of a person. The services that it needs and the
        proxies of its URLs count, too. The leader makes the plans of loseAny, for one second at most. Since 3.3.0.
      x-role: viewer
      x-releaser: true
      responses:
        200: {description: "The verdict.", schema: {$ref: Survival}}
        404: {$ref: Failure, description: "No application has this ID."}

components:
  schemas:
    Survival:
      type: object
      required: [verdict, summary, losses]
      properties:
        verdict:
          type: string
          enum: [survives, fails, unknown, idle]
          description: >-
            With unknown, a service has no machine at present or another scheduler, or the leader has run out of time. With idle, no
            service is started.
        summary: {type: string, description: "One line for people."}
        lossSeconds: {$ref: Count, description: "Only if a loss leads to a failover: the most that one would lose at present."}
        losses:
          type: array
          description: Up to 20 machines whose loss it does not survive, by name.
          items:
            type: object
            required: [machineID, name, unit, cause, reason]
            properties:
              machineID: {type: string}
              name: {type: string}
              unit: {type: string, description: "The unit that is the cause, or empty."}
              cause: {type: string, enum: [only-host, no-mirror, mirror, majority, brake, only-copy, room, rules, lease, missing]}
              reason: {type: string}

    Plan:
      type: object
      required: [version, ok, lost, drained, units, moves, unplaced, waiting, queued, finishing, unknown, down, counts, fullest, voters,
                 brake, unreserved, losses, untried]
      properties:
        version: {$ref: Count, description: "Of the cluster's data."}
        ok:
          type: boolean
          description: >-
            No unit is unplaced or waiting, the voters keep their majority, the brake holds no unit, each of the losses is ok, and none
            is untried.
        lost: {$ref: Strings, description: "Machine IDs."}
        drained: {$ref: Strings, description: "Machine IDs."}
        units: {type: array, items: {$ref: ChangedUnit}, description: "As in a dry run of POST /units."}
        moves: {$ref: PlannedUnits, description: "Units that would get another machine, or their first one."}
        unplaced: {$ref: PlannedUnits, description: "Units that would have no machine, or would stay on a drained one."}
        waiting: {$ref: PlannedUnits, description: "Other units that have no machine at present."}
        queued: {$ref: PlannedUnits, description: "Jobs that would get a machine when other jobs have ended."}
        finishing: {$ref: PlannedUnits, description: "Running jobs that a drain would let end."}
        unknown: {$ref: PlannedUnits, description: "Units with Scheduler= that would need a machine."}
        replicated: {$ref: PlannedUnits, description: "Units with ReplicatedState=yes that stay with their home, while the data stays available."}
        down: {$ref: PlannedUnits, description: "Active units that would stop while no other instance is active."}
        counts:
          type: object
          description: The full size of each of these lists.
          required: [moves, unplaced, waiting, queued, finishing, unknown, down]
          properties:
            moves: {$ref: Count}
            unplaced: {$ref: Count}
            waiting: {$ref: Count}
            queued: {$ref: Count}
            finishing: {$ref: Count}
            unknown: {$ref: Count}
            replicated: {$ref: Count}
            down: {$ref: Count}
        fullest:
          type: [object, "null"]
          description: The machine with the largest reserved share of its memory or CPU afterwards; null if nothing is reserved.
          required: [machineID, percent, memory, reservedMemory, cpuPercent, reservedCpuPercent]
          properties:
            machineID: {type: string}
            percent: {$ref: Count}
            memory: {$ref: Count, description: "The bytes that it has for units."}
            reservedMemory: {$ref: Count}
            cpuPercent: {$ref: Count, description: "What it has for units, in percent of one CPU."}
            reservedCpuPercent: {$ref: Count}
        voters:
          type: object
          required: [count, remaining, majority]
          properties:
            count: {$ref: Count}
            remaining: {$ref: Count, description: "Those that respond now, and are not lost in the plan."}
            majority: {type: boolean}
        brake: {type: boolean, description: "The mass-failure brake would hold the units of the lost machines."}
        unreserved:
          type: object
          required: [count, unmeasured, overfilled]
          properties:
            count: {$ref: Count, description: "The moves of units that reserve no memory, and so always fit."}
            unmeasured: {$ref: Count, description: "Those among them whose present use is not known."}
            overfilled:
              type: array
              description: Machines that would get units, and would need more memory than they have.
              items:
                type: object
                required: [machineID, memory, neededMemory]
                properties:
                  machineID: {type: string}
                  memory: {$ref: Count}
                  neededMemory: {$ref: Count, description: "The reservations, and the present use of the units without one."}
        losses: {type: array, items: {$ref: PlannedLoss}, description: "For loseAny and loseAnyBy, sorted by name."}
        untried: {$ref: Strings, description: "The names of the losses for which the time, or the size of a response, was not enough."}

    PlannedUnits:
      type: array
      description: At most 1000 units.
      items:
        type: object
        required: [unit, from, to, cause, reason]
        properties:
          unit: {type: string}
          from: {type: string, description: "The ID of its present machine, or empty."}
          to: {type: string, description: "The ID of its new machine, or empty."}
          cause:
            type: string
            enum: ["", room, rules, sticky, lease, unreachable, budget, missing]
            description: >-
              Why a unit is unplaced or waiting. room: a machine would take it with more memory or CPU. rules: none would. sticky: it
              stays with its state. lease: OnDisconnect=stop has not taken effect on its machine. unreachable: its machine does not
              respond, so a drain cannot stop it. budget: a drain does not stop it while other replicas have failed. missing: the
              cluster has lost something that another machine needs to start it.
          reason: {type: string}
          leftBehind: {type: string, description: "For people: the data that does not move with the unit."}
          failover: {type: boolean, description: "The unit moves by an automatic failover to its mirror."}
          lossSeconds: {$ref: Count, description: "That failover would lose the writes of at most this time."}

    PlannedLoss:
      type: object
      description: The plan with one more loss. Units that have no machine at present do not count.
      required: [name, machineID, machines, ok, moves, unplaced, unknown, down, majority, brake, overfilled, reason]
      properties:
        name: {type: string, description: "A host name, or KEY=VALUE."}
        machineID: {type: string, description: "Empty for loseAnyBy."}
        machines: {$ref: Count}
        ok: {type: boolean}
        moves: {$ref: Count}
        unplaced: {$ref: Count}
        unknown: {$ref: Count}
        down: {$ref: Count}
        majority: {type: boolean}
        brake: {type: boolean}
        overfilled: {$ref: Count, description: "The number of machines."}
        failovers: {$ref: Count, description: "The number of moves that are failovers. Absent if there is none."}
        lossSeconds: {$ref: Count, description: "The largest loss of writes among them."}
        reason: {type: string, description: "The first unplaced unit and its reason, or empty."}
