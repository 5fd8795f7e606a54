# Applications: the units that were applied from one directory.
paths:
  /fleet/v1/applications:
    get:
      operationId: listApplications
      summary: List the applications with their states
      description: Needs feature level 12. With stale, every state is unknown.
      x-role: viewer
      x-releaser: true
      parameters:
        - {name: name, in: query, schema: {type: string}, description: "Only those with this name or ID."}
        - {name: units, in: query, schema: {type: string, enum: ["yes"]}, description: "Also list units and triggered. Since 3.3.0."}
        - {$ref: pageSize}
        - {$ref: nextPageToken}
        - {$ref: stale}
      responses:
        200:
          description: A page of applications, by name.
          schema:
            type: object
            properties:
              applications: {type: array, items: {$ref: Application}}
              nextPageToken: {$ref: PageToken}

  /fleet/v1/applications/{id}:
    parameters:
      - {name: id, in: path, required: true, schema: {type: string}}
    get:
      operationId: getApplication
      summary: Read the units, data and credentials of an application
      x-role: viewer
      x-releaser: true
      parameters: [$ref: stale]
      responses:
        200: {description: "Its parts.", schema: {$ref: ApplicationParts}}
        404: {$ref: Failure, description: "No application has this ID."}

  /fleet/v1/application-status/{id}:
    parameters:
      - {name: id, in: path, required: true, schema: {type: string}}
    get:
      operationId: getApplicationStatus
      summary: Read whether an application's site serves, with its release, services, data and problems
      description: Since 3.3.0. Only the leader responds. A releaser gets its own units, and of each problem only the summary.
      x-role: viewer
      x-releaser: true
      parameters:
        - name: probe
          in: query
          schema: {type: string, enum: ["yes"]}
          description: Request up to 64 URLs through a proxy, and wait 5 s for each. Nothing is recorded. Needs feature level 15.
      responses:
        200: {description: "The status.", schema: {$ref: ApplicationStatus}}
        404: {$ref: Failure, description: "No application has this ID."}

components:
  schemas:
    NeededBy:
      type: array
      description: The loaded and started units outside the application that need one of its services. A template stands for its replicas.
      items:
        type: object
        required: [unit, application, service, running]
        properties:
          unit: {type: string}
          application: {type: string, description: "Its name, or empty."}
          service: {type: string, description: "The first such service."}
          running: {type: boolean, description: "The unit is started, or another one of its application is."}
    Application:
      type: object
      required: [name, id, directory, state, reason, unitCount, wanted, active, urls]
      properties:
        name: {type: string, description: "The last part of the directory. Several applications may have the same."}
        id:
          type: string
          description: With a slash appended, it is a pattern for the parameter unit of GET /events, and for follow in POST /journals.
        directory: {type: string, description: "Its entry in folders of POST /units; at most the last 160 bytes."}
        repository: {type: string, description: "Its entries in repositories of POST /units, merged."}
        state: {type: string, enum: [degraded, unknown, changing, running, finished, stopped]}
        reason: {type: string}
        addOn: {type: string, description: "The name of the add-on, if the application is one."}
        unitCount: {$ref: Count, description: "Without the instances of its templates."}
        wanted: {$ref: Count, description: "The instances that are to run."}
        active: {$ref: Count}
        instances: {$ref: ConditionCounts, description: "Only in GET /overview."}
        urls: {type: array, items: {$ref: PublishedURL}}
        units: {$ref: Strings, description: "Only with units=yes: as in ApplicationParts."}
        triggered: {$ref: Strings}
        notices:
          type: array
          description: For each topic, the newest notice in the worst state, with the oldest lastGood of all. Absent if there is none.
          items: {$ref: Notice}

    ApplicationStatus:
      type: object
      required: [name, id, state, reason, urls, services, data]
      description: The members without a description are those of Application.
      properties:
        name: {type: string}
        id: {type: string}
        directory: {type: string}
        repository: {type: string}
        state: {type: string, enum: [degraded, unknown, changing, running, finished, stopped]}
        reason: {type: string}
        addOn: {type: string}
        unitCount: {$ref: Count}
        wanted: {$ref: Count}
        active: {$ref: Count}
        notices: {type: array, items: {$ref: Notice}}
        site: {type: string, enum: [up, down, partly-down, stopped, unknown], description: "Of all URLs. Absent if there is none."}
        urls: {type: array, items: {$ref: JudgedURL}}
        release: {$ref: Release, description: "The newest one."}
        restorePoint: {$ref: RestorePoint, description: "The open one, or else the newest kept one."}
        lastGoodRelease: {$ref: Release, description: "The newest one that is in effect and done, if that is another one."}
        services: {type: array, items: {$ref: ApplicationService}, description: "At most 200."}
        servicesLeftOut: {$ref: Count}
        data: {type: array, items: {$ref: Mirror}, description: "The first 200 units with a home."}
        problems: {type: array, items: {$ref: Problem}, description: "Up to 100: of its units and their machines, and the causes of its outages."}
        problemsLeftOut: {$ref: Count}

    JudgedURL:
      type: object
      required: [url, service, state, certificate, verdict]
      description: The members without a description are those of PublishedURL.
      properties:
        url: {type: string}
        service: {type: string}
        state: {$ref: DeliveryState}
        certificate: {type: string, enum: [valid, pending, expired, none]}
        certificateEnd: {type: integer}
        reason: {type: string}
        stopped: {type: boolean, description: "No unit that publishes it is to run."}
        instanceCount: {$ref: Count, description: "The active instances of its service."}
        verdict: {type: string, enum: [up, down, stopped, unknown], description: "Without a probe, it follows from the states and the problems. No probe overrules an outage that visitors have shown."}
        why: {type: string, description: "The cause. Of a URL that is up: what it still lacks."}
        probe:
          type: object
          description: As an item of POST /urls.
          properties:
            result: {type: string, enum: [served, failed, open, unknown, skipped]}
            reason: {type: string}
            status: {type: integer}
            timedOut: {type: boolean}
            loop: {type: boolean}
            own: {type: boolean}
            slow: {type: boolean, description: "The page is known to be slow, so a timeout says nothing."}

    ApplicationService:
      type: object
      required: [name, unit, kind, state, reason, wanted, active, restarts, hosts, hostCount]
      description: A template with its replicas, or a service with the timer, socket or path unit of its name.
      properties:
        name: {type: string, description: "Without the application's prefix and the type."}
        unit: {type: string}
        kind: {type: string, enum: [service, job, timer]}
        state: {$ref: UnitCondition, description: "The worst one of its units."}
        reason: {type: string}
        wanted: {$ref: Count}
        active: {$ref: Count}
        restarts: {$ref: Count}
        hosts: {$ref: Strings, description: "Up to ten host names."}
        hostCount: {$ref: Count}
        onCalendar: {$ref: Strings, description: "The times of its timer."}
        problem: {type: string, enum: [error, warning], description: "The worst severity among the problems of its units."}
        image: {type: string}
        built: {type: boolean, description: "The image comes with the unit, instead of from a registry."}

    ApplicationParts:
      type: object
      required: [units, triggered]
      description: A releaser gets neither data nor credentials.
      properties:
        units: {$ref: Strings, description: "With the instances of its templates."}
        triggered: {$ref: Strings, description: "The units that only an event or another unit starts."}
        neededBy: {$ref: NeededBy}
        data:
          type: array
          items:
            type: object
            required: [name, unit]
            properties:
              name: {type: string, description: "A state directory or a volume as in GET /homes, or an absolute path."}
              unit: {type: string}
              hostname: {type: string, description: "The unit's home. Without one, each machine that has run the unit may have data."}
              canClean: {type: boolean, description: "POST /clean for the unit deletes it."}
              canCleanByName: {type: boolean, description: "The unit has not served with it. After a destroy, POST /clean must name it."}
              usedBy: {type: string, description: "A unit outside the application that uses it, too."}
              unitDestroyed: {type: boolean, description: "The unit was destroyed in this application, or in another one with the same directory."}
              leftBy: {type: string, description: "A destroyed unit of another application that has left it on this machine, too."}
        credentials:
          type: array
          items: {type: object, required: [name], properties: {name: {type: string}, usedBy: {type: string}}}
