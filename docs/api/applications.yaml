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
        notices:
          type: array
          description: For each topic, the newest notice in the worst state, with the oldest lastGood of all. Absent if there is none.
          items: {$ref: Notice}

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
