# Rolling updates, and the history of units.
paths:
  /fleet/v1/rollouts:
    get:
      operationId: listRollouts
      summary: List the latest rollout of every unit that has had one
      x-role: viewer
      x-releaser: true
      parameters: [$ref: label, $ref: pageSize, $ref: nextPageToken, $ref: stale]
      responses:
        200:
          description: A page of rollouts.
          schema:
            type: object
            properties:
              rollouts: {type: array, items: {$ref: Rollout}}
              nextPageToken: {$ref: PageToken}
    post:
      operationId: controlRollouts
      summary: Pause, resume or roll back
      x-role: operator
      x-releaser: true
      x-retries: true
      requestBody:
        required: true
        schema:
          type: object
          required: [units, action]
          properties:
            units: {$ref: Strings}
            action: {type: string, enum: [pause, resume, rollback]}
            toRevision: {$ref: Count, description: "For a rollback. The default is the last healthy revision."}
            message: {type: string, description: "A message for the history."}
            warnings: {type: boolean, description: "Asks for status 200 if there are warnings, for example that a rollback overfills machines."}
            group:
              type: boolean
              description: >-
                Also resumes the rollouts that began together, of co-located and required units. A rollback includes the
                units that still wait for a named unit to start their new revision, if the caller may roll them back.
      responses:
        200:
          description: There are warnings, a rollback includes other units, or a group was resumed.
          schema:
            type: object
            properties:
              resumed: {$ref: Strings}
              alsoRolledBack: {$ref: Strings}
              warnings: {$ref: Strings}
        204: {$ref: Done}
        400: {$ref: Failure, description: "One of the units has no such rollout or revision."}

  /fleet/v1/rollouts/{name}:
    get:
      operationId: getRollout
      summary: Read the latest rollout of a unit, with its instances
      x-role: viewer
      x-releaser: true
      parameters: [$ref: unitInPath, $ref: stale]
      responses:
        200: {description: "The rollout.", schema: {$ref: Rollout}}
        404: {$ref: UnitGone}

  /fleet/v1/history/{name}:
    get:
      operationId: getHistory
      summary: Read the revisions and the events of a unit
      x-role: viewer
      x-releaser: true
      parameters:
        - $ref: unitInPath
        - {name: revision, in: query, schema: {$ref: Count}, description: "Only this revision, with its unit file. 0 is the newest."}
        - $ref: stale
      responses:
        200:
          description: The history or, with the parameter revision, that revision.
          schema: {anyOf: [$ref: History, $ref: Revision]}
        404: {$ref: UnitGone}

  /fleet/v1/releases:
    post:
      operationId: release
      summary: Give containers with ReleasedBy= another digest of their repositories, in one transaction
      description: >-
        First resolve the tag with POST /pull and its member release. The effect and the response are those of POST /units with
        apply and the units' stored files. A job that has failed with this release runs again. Needs feature level 13.
      x-role: operator
      x-releaser: true
      x-retries: true
      requestBody:
        required: true
        schema:
          type: object
          required: [units, ticket]
          properties:
            units:
              type: array
              items:
                type: object
                required: [name, digest]
                properties:
                  name: {type: string}
                  digest: {type: string}
                  pulledFor: {type: string, description: "The unit of the pull, if that was another one, and the response had trusted."}
            tag: {type: string, description: "As in the pulls."}
            ticket: {type: string, description: "Of the first pull. It says when the release has begun."}
            message: {type: string, description: "For the history."}
            dryRun: {type: boolean}
      responses:
        200:
          description: The units in the order of the request.
          schema:
            type: object
            properties:
              version: {$ref: Count}
              units: {type: array, items: {$ref: ChangedUnit}}
        404: {$ref: Failure, description: "A unit does not exist."}
        409:
          $ref: Failure
          description: >-
            A release that has begun later has overtaken this one. With the reason not-pulled, the leader does not know the pull:
            pull again, and keep the ticket.

components:
  responses:
    UnitGone:
      description: >-
        The reason is not-found, unit-destroyed, or unit-expired (destroyed by ExpireSec=). With the last two, detail says when, by
        whom and why the unit was destroyed.
      schema: {$ref: Error}

  schemas:
    Revision:
      type: object
      required: [revision, hash, state, reason, healthy, user, message, created, changed]
      properties:
        <<: &revision
          name: {type: string}
          revision: {$ref: Count}
          quadletFile: {type: string, description: "Of a container or pod: the name of its Quadlet file."}
          image: {type: string, description: "Of a container: its Image=."}
          imageDigest: {type: string, description: "The digest that this revision runs, once a machine has resolved the tag."}
          imageResolvedBy: {type: array, items: {type: string}, description: "The ids of the machines that have named that digest."}
          release: {type: string, description: "The released tag that the digest belongs to, instead of the tag in image."}
          releaser: {type: string, description: "The user who has released it."}
          hash: {type: string}
          state:
            type: string
            enum: [running, paused, done, failed, replaced, stored]
            description: >-
              A failed rollout was rolled back. A newer rollout has taken the place of a replaced one. With stored, all instances
              were updated at once, without a rollout.
          reason: {type: string, description: "Why the rollout has ended, or why and by whom it was paused."}
          failed:
            type: array
            description: >-
              Up to five instances that had failed with the new revision at that point. The list is empty below feature level 5, and
              absent in versions before 2.5.0.
            items:
              type: object
              required: [name, machineID]
              properties:
                name: {type: string}
                machineID: {type: string, description: "Empty unless the unit is global."}
                keepsOlder: {type: boolean, description: "It has not started this revision, and still runs an older one."}
          healthy: {type: boolean, description: "All instances were healthy with this revision."}
          user: {type: string}
          message: {type: string}
          created: {$ref: TimeOrNull}
          changed: {$ref: TimeOrNull}
        unitFile: {type: string, description: "Only if this revision was asked for."}

    Rollout:
      type: object
      description: The leader reports the numbers of instances and waitsFor while the rollout is running or paused.
      required: [name, revision, hash, state, reason, healthy, user, message, created, changed, canRollBack, instances, updated,
                 healthyInstances, waitsFor]
      properties:
        <<: *revision
        canRollBack: {type: boolean, description: "Another revision was healthy before."}
        instances: {$ref: CountOrNull}
        updated: {$ref: CountOrNull, description: "The instances with the new revision."}
        healthyInstances: {$ref: CountOrNull, description: "The healthy ones among those."}
        waitsFor: {type: string}
        currentReason: {type: string, description: "Only if the rollout is paused and all instances are up again: says so, with the reason."}
        need: {$ref: Need}
        labels: {$ref: Labels}
        units:
          type: array
          description: The instances. Only the response for one unit has them.
          items:
            type: object
            required: [name, machineID, updated, state, reason]
            properties:
              name: {type: string}
              machineID: {type: string}
              updated: {type: boolean}
              state: {type: string, description: "healthy, starting, failed, or unheard if its machine is unreachable."}
              keepsOlder: {type: boolean, description: "It has failed before it started the revision, and still runs an older one."}
              reason: {type: string}

    History:
      type: object
      description: The oldest entries come first. A unit that was stored below feature level 4 has no history until its file changes.
      required: [name]
      properties:
        name: {type: string}
        revisions:
          type: array
          items: {$ref: Revision}
          description: The last ten revisions, older ones that still run, and the last ten rolling restarts.
        events:
          type: array
          description: The last 100 events of the unit and, for a template, of its instances. The cluster keeps 10,000 events in total.
          items:
            type: object
            required: [name, event, at]
            properties:
              name: {type: string}
              event: {type: string, enum: [started, stopped, unloaded, restarted, scaled, placed, unplaced, destroyed, resolved]}
              at: {$ref: Time}
              machineID: {type: string}
              user: {type: string}
              reason: {type: string}
