# Machines, their capacity, and their part in consensus.
paths:
  /fleet/v1/machines:
    get:
      operationId: listMachines
      summary: List the machines, sorted by ID
      description: >-
        A unit with MayRead=machines needs no role on /run/fleet/units.sock. The list's version covers all pages, but not the
        machines' units, memory, processors and rebootRequired.
      x-role: viewer
      x-releaser: true
      parameters:
        - {name: lost, in: query, schema: {type: string, enum: ["yes"]}, description: "Also lists the lost machines."}
        - {name: removed, in: query, schema: {type: string, enum: ["only"]}, description: "Lists the latest 4096 removed machines instead, with their names. Versions before 3.3.0 ignore it."}
        - {name: stored, in: query, schema: {type: string, enum: ["yes"]}, description: "Adds storedMetadata."}
        - $ref: listAfter
        - $ref: listWaitMs
        - $ref: pageSize
        - $ref: nextPageToken
        - $ref: stale
      responses:
        200:
          description: A page of machines.
          schema:
            type: object
            properties:
              machines: {type: array, items: {$ref: Machine}}
              nextPageToken: {$ref: PageToken}
              version: {type: string, description: "For the parameter after."}
        204: {description: "The list still has the version in after."}
    patch:
      operationId: changeMetadata
      summary: Change the metadata of machines
      description: The machines need not exist. All operations are checked before any is applied.
      x-role: operator
      x-retries: true
      requestBody:
        required: true
        schema:
          type: array
          items:
            type: object
            required: [op, path]
            properties:
              op: {type: string, enum: [add, replace, remove], description: "remove also hides a key of the machine's configuration."}
              path: {type: string, description: "/MACHINE/metadata/KEY"}
              value:
                description: A text or, as in the first fleet, an object with the text.
                anyOf:
                  - {type: string}
                  - {type: object, properties: {value: {type: string}}}
      responses:
        204: {$ref: Done}

  /fleet/v1/claims/{key}:
    parameters:
      - {name: key, in: path, required: true, schema: {type: string}}
    put:
      operationId: claimMetadata
      summary: Give a key of the own machine's metadata a value that no other machine has
      description: >-
        Only on /run/fleet/units.sock, for a process of a unit whose MayClaim= has the key. That unit needs no role.
      x-role: operator
      x-retries: true
      requestBody:
        required: true
        schema:
          type: object
          required: [value]
          properties:
            value: {type: string}
      responses:
        204: {$ref: Done}
        409: {$ref: Failure, description: "Another machine has this value in its storedMetadata."}
        429: {$ref: Failure, description: "The units of the machine have sent too many notices and claims."}

  /fleet/v1/port-checks/{id}:
    get:
      operationId: checkPorts
      summary: Let another machine connect to the ports of a machine
      description: >-
        Tries the cluster port, port 29999 as a sample of the dynamic ports, and the announced TCP ports of the machine's active
        services, at the addresses that the machine has registered. Nothing is sent on the connections.
      x-role: operator
      parameters:
        - {name: id, in: path, required: true, schema: {type: string}}
      responses:
        200:
          description: The results.
          schema:
            type: object
            required: [from, fromIP, ports, more]
            properties:
              from: {type: string, description: "The host name of the machine that has tried."}
              fromIP: {type: string}
              time: {$ref: Count, description: "Its clock, in milliseconds since 1970."}
              more: {type: boolean, description: "The machine has more than the 32 ports that were tried."}
              ports:
                type: array
                items:
                  type: object
                  required: [purpose, unit, address, result]
                  properties:
                    purpose: {type: string, enum: [cluster, dynamic, announced]}
                    unit: {type: string}
                    address: {type: string}
                    result: {type: string, enum: [open, refused, timed out, unreachable, unknown]}
        409:
          description: No other machine is ready, or it has not responded.
          schema: {$ref: Error}

  /fleet/v1/machines/{id}:
    delete:
      operationId: removeMachine
      summary: Remove a machine from the cluster
      description: Its fleetd then stops the cluster's units, and can rejoin only with a newer token. A leader transfers leadership first.
      x-role: admin
      x-retries: true
      parameters:
        - {name: id, in: path, required: true, schema: {type: string}}
        - {name: force, in: query, schema: {type: string, enum: ["yes"]}, description: "Even if the machine has units and is not lost."}
      responses:
        204: {$ref: Done}
        409:
          $ref: Failure
          description: >-
            The machine has units. Or, also with force, it is the only machine that stores the cluster's data, or a responsive voter
            without which the other responsive voters would not form a majority.
        503: {$ref: Failure, description: "Also if the machine has files of the file store that a majority of the other voters lacks so far."}

  /fleet/v1/usage:
    get:
      operationId: listUsage
      summary: List the capacity of the machines, and the reservations and the usage of their units
      description: >-
        All machines of a page are queried in parallel, with a timeout of one second. The parameter label filters the units of each
        machine, but not its totals.
      x-role: viewer
      parameters: [$ref: label, $ref: onlyMachine, $ref: pageSize, $ref: nextPageToken, $ref: stale]
      responses:
        200:
          description: A page of machines.
          schema:
            type: object
            properties:
              machines: {type: array, items: {$ref: MachineUsage}}
              nextPageToken: {$ref: PageToken}

  /fleet/v1/availability:
    post:
      operationId: setAvailability
      summary: Cordon, drain or activate machines
      description: >-
        In a drain, a unit starts on its new machine before it stops on the old one, unless it is not active or conflicts with itself.
        Global units stay. Use POST /wait to wait until the units have moved. A unit that stays because it fits nowhere else counts as
        settled, with its old machine and the reason.
      x-role: operator
      x-retries: true
      requestBody:
        required: true
        schema:
          type: object
          required: [machines, availability]
          properties:
            machines: {$ref: MachineIDs}
            availability: {$ref: Availability}
            deadlineMs: {$ref: Count, description: "How long a running job may continue before it is interrupted. The default is one hour."}
      responses:
        200:
          description: The change is committed.
          schema:
            type: object
            properties:
              units: {$ref: Strings, description: "The units that are placed on these machines."}
              runningJobs: {$ref: Strings, description: "The running jobs among them."}
              replicated: {$ref: Strings, description: "Those among them that a drain may leave, because their replicated data stays available."}
              warnings: {$ref: Strings, description: "For people: who depends on the units that a drain moves, and the data that they leave behind."}

  /fleet/v1/confirm-lost:
    post:
      operationId: confirmLost
      summary: Confirm that missing or lost machines run nothing and will not return
      description: Their units are placed on other machines.
      x-role: operator
      x-retries: true
      requestBody:
        required: true
        schema:
          type: object
          required: [machines]
          properties:
            machines: {$ref: MachineIDs}
      responses:
        204: {$ref: Done}
        409: {$ref: Failure, description: "A machine still responds."}

  /fleet/v1/members:
    get:
      operationId: listMembers
      summary: List the Raft members and their roles
      description: A machine is a voter once its promotion is committed or, with stale, once the contacted machine knows of it.
      x-role: viewer
      parameters: [$ref: stale]
      responses:
        200:
          description: All members.
          schema:
            type: object
            required: [voters]
            properties:
              members: {type: array, items: {$ref: Member}}
              voters: {$ref: Count, description: "The desired number of voters."}
              spreadBy: {type: string, description: "The metadata key by which the voters are spread."}
              doing: {type: string, description: "For people: the change of membership that is in progress or pending."}
              trusted: {type: string, enum: [promoted], description: "Present if only promoted machines get a copy of the data."}
    post:
      operationId: changeMembers
      summary: Choose which machines vote
      description: GET /members shows the progress.
      x-role: admin
      x-retries: true
      requestBody:
        required: true
        schema:
          type: object
          required: [machines]
          properties:
            machines: {$ref: MachineIDs}
            preference: {$ref: VotePreference}
            leaving:
              type: boolean
              description: >-
                true withdraws the machines from consensus before they leave the cluster, and false cancels that. It is not refused
                for a lack of voters, but waits until it is possible.
      responses:
        204: {$ref: Done}
        409: {$ref: Failure, description: "There would be too few voters, or too many preferred ones."}

  /fleet/v1/leadership:
    post:
      operationId: transferLeadership
      summary: Transfer leadership
      x-role: admin
      requestBody:
        required: true
        schema:
          type: object
          properties:
            from: {type: string, description: "The machine that transfers leadership, if it is the leader."}
            to: {type: string, description: "The voter that should lead."}
      responses:
        200:
          description: The transfer begins. GET /members then shows the new leader.
          schema:
            type: object
            properties:
              leader: {type: string, description: "The current leader."}
        409: {$ref: Failure, description: "No other voter can lead."}

components:
  schemas:
    MachineIDs: {type: array, minItems: 1, items: {type: string}, description: "IDs of machines."}
    Metadata: {type: object, additionalProperties: {type: string}}
    VotePreference:
      type: string
      enum: [automatic, voter, never]
      description: >-
        With voter, the machine is preferred as a voter. With automatic, the cluster decides. Both also allow the machine to get a copy
        of the data.

    Machine:
      type: object
      required: [id]
      properties:
        id: {type: string}
        primaryIP: {type: string}
        hostname: {type: string}
        removed: {type: boolean, description: "Only with the parameter removed."}
        metadata: {$ref: Metadata}
        storedMetadata: {$ref: Metadata, description: "The part of the metadata that an operator or a claim has set."}
        state: {$ref: MachineState, description: "Only the leader knows it."}
        availability: {$ref: Availability, description: "Left out if the machine is active."}
        reboot: {$ref: RebootState, description: "The state of its rolling reboot; left out if none is open."}
        rebootRequired: {type: boolean, description: "The host has /run/reboot-required; left out if false."}
        address: {type: string, description: "The cluster address."}
        units: {$ref: Count}
        version: {type: string}
        featureLevel: {$ref: Count, description: "The highest level that the machine supports; left out if 0."}
        <<: &capacity
          memory: {$ref: Count, description: "The total memory. A machine may not report its memory and CPU."}
          otherMemory: {$ref: Count, description: "The memory of everything that fleet did not place there."}
          cpuPercent: {$ref: Count}
          otherCpuPercent: {$ref: Count}

    MachineUsage:
      type: object
      required: [machineID]
      properties:
        machineID: {type: string}
        hostname: {type: string}
        error: {type: string, description: "Why the machine has not responded. It has no usedMemory then."}
        <<: [*capacity, &usage {
          reservedMemory: {$ref: Count},
          reservedCpuPercent: {$ref: Count},
          usedMemory: {$ref: Count, description: "The memory that the kernel cannot simply reclaim, so without the page cache."},
          usedCpuPercent: {$ref: Count, description: "The average since the previous measurement, 1 to 10 seconds earlier."},
          tasks: {$ref: Count, description: "Processes and threads."}}]
        diskPath: {type: string, description: "A directory on the fullest of the disks with the cluster's data, units' data or images."}
        diskSize: {$ref: Count}
        diskFree: {$ref: Count}
        units:
          type: array
          description: Units without a reservation, processes and data are left out.
          items:
            type: object
            required: [name]
            properties:
              name: {type: string}
              <<: *usage
              peakMemory: {$ref: Count, description: "systemd's MemoryPeak, which includes the page cache."}
              cpuUsec: {$ref: Count, description: "The CPU time since the unit was started."}
              application: {type: string, description: The name of the unit's application.}
              dataSize: {$ref: Count, description: "The disk space of a sticky unit's data, at its last measurement."}
              restorePointSize: {$ref: Count, description: "The same for the restore points of that data."}

    Member:
      type: object
      required: [role, leader]
      properties:
        machineID: {type: string}
        hostname: {type: string}
        serverID: {type: string, description: "16 hexadecimal digits."}
        address: {type: string}
        role: {type: string, enum: [voter, standby, host]}
        leader: {type: boolean}
        state: {$ref: MachineState}
        preference: {$ref: VotePreference}
        leaving: {type: boolean}
        value: {type: string, description: "The machine's value of the metadata key spreadBy."}
        unreachable: {type: boolean, description: "The voter has not responded to the leader in consensus for 3 seconds."}
        untrusted: {type: boolean, description: "The machine must be promoted before it gets a copy of the data."}
