# Rolling updates, releases, and the history of units.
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
            source: {$ref: Source}
            force: {type: boolean, description: "A rollback may give a unit other data. Since 3.3.0."}
            dryRun: {type: boolean, description: "For a rollback. A leader before 3.3.0 ignores it, so send it only from feature level 15."}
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
              units: {type: array, items: {$ref: RolledBackUnit}, description: "In a dry run."}
              rest:
                type: array
                description: The units that keep a release which the rollback undoes in part. A warning names them, too.
                items:
                  type: object
                  required: [name, applicationName, releaseNumber]
                  properties:
                    name: {type: string}
                    applicationName: {type: string}
                    releaseNumber: {$ref: Count}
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

  /fleet/v1/rollbacks:
    post:
      operationId: rollBackApplication
      summary: Undo the newest release of an application, or return to an earlier one
      description: >-
        One transaction rolls back the units that the release has changed, and is a release itself. A second request goes further
        back. During an update in one stop, the request aborts that, or returns to its restore point. Then the response has
        restorePoint, and the client follows that. A releaser may undo only its own releases. Needs feature level 15.
      x-role: operator
      x-releaser: true
      x-retries: true
      requestBody:
        required: true
        schema:
          type: object
          required: [application]
          properties:
            application: {type: string, description: "Its ID."}
            release: {$ref: Count, description: "Returns to the state after this release."}
            ifNewest: {$ref: Count, description: "Refuses the request unless this is the newest release."}
            withState:
              type: boolean
              description: >-
                Returns to the newest restore point, or to the one from before the release after release, and discards the later
                writes. Not for a releaser.
            restorePoint: {$ref: Count, description: "The ID from a dry run. The request is about this restore point, or is refused."}
            force:
              type: boolean
              description: A unit may get other data, and one with the cause form may stay. With withState, a removed unit may stay away.
            dryRun: {type: boolean}
            message: {type: string, description: "For the history."}
            source: {$ref: Source}
      responses:
        200:
          description: What goes back, and what stays. The response to a repeated request has no warnings.
          schema:
            type: object
            required: [result, newest, returnsTo, units, left, warnings]
            properties:
              result:
                type: string
                enum: [rolled-back, already-back, nothing]
                description: >-
                  With already-back, the release has been undone automatically. With nothing, it has no unit that can go back.
                  In both cases, nothing changes.
              reason: {type: string, description: "Why nothing changes."}
              newest: {$ref: Count, description: "The newest release before the request."}
              undoes: {$ref: Count, description: "The release that is undone, if the request has named none."}
              returnsTo: {$ref: Count}
              releaseNumber: {$ref: Count, description: "The release that the rollback has made."}
              restorePoint: {$ref: RestorePoint, description: "As it was before the request; for a repeated one, as it is now."}
              aborts: {type: boolean, description: "The new revisions have not run, so the data stays as it is."}
              discardsSince: {$ref: Time, description: "The return discards the writes since then."}
              units: {type: array, items: {$ref: RolledBackUnit}}
              left:
                type: array
                description: The units of the release that stay as they are.
                items:
                  type: object
                  required: [name, cause, text]
                  properties:
                    name: {type: string}
                    cause:
                      type: string
                      enum: [job, form, added, removed, gone, back]
                      description: >-
                        With form, a Compose service has changed between one container and replicas, or has got or lost its schedule.
                        A unit that is gone has left the application since. One that is back needs no rollback any more.
                    text: {type: string, description: "A sentence for people."}
              warnings: {$ref: Strings}
        400: {$ref: Failure, description: "There is no such release, or an earlier unit file is refused."}
        404: {$ref: Failure, description: "No application has this ID."}
        409:
          $ref: Failure
          description: >-
            Another release has arrived, the history lacks a revision that has not failed, or a unit would get other data. Or there is
            no restore point, or a return would discard writes without withState.

  /fleet/v1/restore-points:
    get:
      operationId: listRestorePoints
      summary: List the updates in one stop and the restore points (RollbackWithState=), the oldest first
      description: >-
        An ended one is listed as long as its release, or with the outcome done or failed until its application's next update.
        A releaser gets those whose releases have changed one of its
        units, without directories, and without texts about other units.
      x-role: viewer
      x-releaser: true
      parameters:
        - {name: application, in: query, schema: {type: string}, description: "Only those of the application with this ID."}
        - {name: id, in: query, schema: {$ref: Count}, description: "Only this one."}
        - $ref: listAfter
        - $ref: listWaitMs
      responses:
        200:
          description: The restore points.
          schema:
            type: object
            required: [restorePoints]
            properties:
              restorePoints: {type: array, items: {$ref: RestorePoint}}
              version: {type: string, description: "For the parameter after."}
        204: {description: "The list still has the version in after."}

  /fleet/v1/releases:
    get:
      operationId: listReleases
      summary: List the releases of applications
      description: An application keeps its latest 30 releases. Needs feature level 15.
      x-role: viewer
      x-releaser: true
      parameters:
        - {name: application, in: query, schema: {type: string}, description: "Only those of the application with this ID."}
        - {name: newest, in: query, schema: {type: string, enum: ["yes"]}, description: "Only the newest one of each application."}
        - {$ref: pageSize}
        - {$ref: nextPageToken}
        - {$ref: stale}
      responses:
        200:
          description: A page of releases, the newest first.
          schema:
            type: object
            properties:
              releases: {type: array, items: {$ref: Release}}
              nextPageToken: {$ref: PageToken}
        404: {$ref: Failure, description: "No application has this ID."}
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
            source: {$ref: Source}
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
    Source:
      type: object
      description: What the client states about its command, for the record of releases. Each text is cut to 64 bytes. Since 3.3.0.
      properties:
        id: {type: string, description: "Consecutive requests of one user with the same random ID make one release."}
        login: {type: string, description: "The user's name on the client's computer."}
        commit: {type: string, description: "The git commit of the files."}
        dirty: {type: boolean, description: "The files differ from that commit."}

    RestorePoint:
      type: object
      description: A copy of an application's data from before a release, and the state of the update that makes it.
      required: [id, application, applicationName, release, phase, outcome, open, opened, reason, remark, leak, created]
      properties:
        id: {$ref: Count}
        application: {type: string, description: "Its ID."}
        applicationName: {type: string}
        release: {$ref: Count, description: "The copy is from before this release."}
        phase:
          type: string
          enum: [preparing, copying, closing, stopping, trying, kept, return-preparing, return-closing, return-stopping, exchanging,
                 restarting, ended]
        outcome:
          type: string
          enum: ["", done, failed, returned, undone, aborted, unprotected]
          description: >-
            With done, the release is healthy. With failed, it is not, and a user must decide. With returned, revisions and data are
            back, and no write is lost unless there is a doubt; with undone, they are back without the later writes. With aborted, the
            new revisions have never run. With unprotected, the copy has failed, and a forced release has gone on without it.
        open: {type: boolean, description: "An update or a return is in progress, so the outcome may still change."}
        opened: {type: boolean, description: "The routes were opened for the new revisions."}
        doing: {type: string, description: "The present step of an open one."}
        reason: {type: string, description: "Why the release has failed, or was ended."}
        remark: {type: string, description: "Why the last return was given up, or why the copies have ended."}
        leak: {type: string, description: "How a client could write while the routes were closed."}
        leakOnHost: {type: boolean, description: "The release is done, and no unit file shows its leak."}
        doubt: {type: string, description: "From where the new revisions may have fetched work while the routes were closed."}
        user: {type: string, description: "Who has asked for the abort or the return."}
        created: {$ref: Time}
        stopped: {$ref: Time, description: "The data is as of this time."}
        decided: {$ref: Time}
        expires: {$ref: Time, description: "Of a kept one. It stays longer while its release fails."}
        failedUnit: {type: string, description: "The unit or instance that reason is about."}
        failedRevision: {$ref: Count}
        awaitsRoutes: {type: boolean, description: "Only with the parameter id, after the last phase. A proxy lacks the open routes."}
        awaitsMirror: {type: boolean, description: "Likewise. A mirror is about to get its first copy since the stop."}
        units:
          type: array
          description: Absent in a release, like parts.
          items:
            type: object
            required: [name, change]
            properties:
              name: {type: string}
              change: {type: string, enum: [changed, added, removed, unchanged], description: "A removed unit stays until done."}
              previousRevision: {$ref: Count, description: "A return brings back the unit file of this revision."}
              revision: {$ref: Count, description: "The one of the release."}
              returnRevision: {$ref: Count, description: "After a return: the rollout that judges the earlier unit file."}
        parts:
          type: array
          description: The copies. Each is also an item of GET /moves.
          items:
            type: object
            required: [machineID, hostname, units]
            properties:
              machineID: {type: string}
              hostname: {type: string}
              units: {$ref: Strings}
              directories: {$ref: Strings}
              replaced: {type: boolean, description: "After a return: it is the data that the return has replaced."}

    Release:
      type: object
      description: What one command has changed in an application. Only user is authenticated.
      required: [application, applicationName, number, kind, created, user, login, commit, dirty, message, tag, verdict, reason, units]
      properties:
        application: {type: string, description: "Its ID."}
        applicationName: {type: string}
        number: {$ref: Count}
        kind: {type: string, enum: [apply, release, rollback]}
        created: {$ref: Time}
        user: {type: string}
        login: {type: string}
        commit: {type: string}
        dirty: {type: boolean}
        message: {type: string}
        tag: {type: string, description: "The tag that POST /releases has released."}
        verdict:
          type: string
          enum: [running, paused, done, failed, rolled-back, replaced, unknown]
          description: >-
            With failed, a job or a rollout has failed, or a user has rolled back an open rollout. With rolled-back, the leader has
            rolled back a unit. With replaced, a later release has come before the end. With unknown, a history has forgotten a revision.
        reason: {type: string, description: "Of the rollout that has decided the verdict."}
        restorePoint: {$ref: RestorePoint, description: "From before this release, while GET /restore-points has it."}
        undoneBy: {$ref: Count, description: "The rollback of the application that has undone the release."}
        returnsTo: {$ref: Count, description: "Of such a rollback: it has returned to the state after this release. The undo of one release names none that was rolled back automatically."}
        undoes: {$ref: Count, description: "Of such a rollback, unless its request has named a release."}
        units:
          type: array
          items:
            type: object
            required: [name, change, revision, previousRevision]
            properties:
              name: {type: string}
              change: {type: string, enum: [changed, added, removed]}
              revision: {$ref: Count, description: "0 if the unit was removed."}
              previousRevision: {$ref: Count, description: "0 if the unit was added."}

    RolledBackUnit:
      type: object
      required: [name, fromRevision, toRevision]
      properties:
        name: {type: string}
        fromRevision: {$ref: Count}
        toRevision: {$ref: Count, description: "The revision whose unit file comes back."}
        revision: {$ref: Count, description: "The new revision with that file. A dry run has none."}
        skippedRevision: {$ref: Count, description: "The revision before the release, if it has failed."}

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
          releaseNumber: {$ref: Count, description: "The release of its application that has made the revision."}
          login: {type: string, description: "This and the next two as in that release."}
          commit: {type: string}
          dirty: {type: boolean}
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
          takenAlong: {type: boolean, description: "It was rolled back only because another unit was. Since 3.3.0."}
          automatic: {type: boolean, description: "It is a rollback that the leader has begun. Since 3.3.0."}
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
        rollbackArgument: {type: string, description: "Only if it is paused, and came with the newest release: its application, as fleetctl rollback takes it."}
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
