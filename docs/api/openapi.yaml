# The head of the description, and the parts that several topics share. README.md explains the notation.
openapi: 3.1.0
info:
  title: fleet
  version: "1"
  license: {name: Apache-2.0, identifier: Apache-2.0}
  description: >-
    The HTTP API of a fleet cluster. fleet-api(7) explains what all operations share: connections, roles, pages, retries and limits.
    x-role is the lowest role that may use an operation, and x-scheduler says that the role scheduler may use it, too.
    x-releaser says the same of the role releaser, which gets only the units that name it in ReleasedBy=, without their files.
    A member that is not required is left out if it is empty or unknown. Times are milliseconds since 1970, memory is in bytes, and
    CPU is in percent of one CPU, unless a description gives another unit. Later versions may add members, and values of an enum.
servers:
  - url: https://{host}:{port}
    description: "Any machine, at the address in api_listen. The Unix socket /run/fleet.sock serves the same paths without TLS."
    variables:
      host: {default: localhost}
      port: {default: "49153"}
security: [{clientCertificate: []}, {}]

components:
  securitySchemes:
    clientCertificate: {type: mutualTLS, description: "A certificate from fleetctl client-cert. The Unix socket needs none."}

  parameters:
    unitInPath: {name: name, in: path, required: true, schema: {type: string}, description: "The name of a unit."}
    stale:
      name: stale
      in: query
      schema: {type: string, enum: ["yes"]}
      description: "The contacted machine responds from its own copy of the data, even without a leader."
    listAfter:
      name: after
      in: query
      schema: {type: string}
      description: >-
        Waits while the list has this version. Begin with an empty value. The response has no version without this parameter,
        with stale, without a leader, and below feature level 14.
    listWaitMs: {name: waitMs, in: query, schema: {type: integer, default: 30000}, description: "With after: the longest wait; at most 60000."}
    pageSize:
      name: pageSize
      in: query
      schema: {type: integer, minimum: 0}
      description: "The most items on a page, instead of token_limit. Versions before 2.9.0 ignore it."
    nextPageToken: {name: nextPageToken, in: query, schema: {$ref: PageToken}}
    label:
      name: label
      in: query
      schema: {$ref: Strings}
      description: "Only units that match all of these selectors, as in fleetctl --label. Versions before 2.5.0 ignore it."
    onlyMachine: {name: machineID, in: query, schema: {type: string}, description: "Only this machine."}
    onlyUnit: {name: unitName, in: query, schema: {type: string}, description: "Only this unit."}
    idempotencyKey:
      name: Idempotency-Key
      in: header
      schema: {type: string, minLength: 16, maxLength: 255}
      description: "A random text. The change is applied at most once, however often it is sent with this key."
    retrySince:
      name: Fleet-Retry-Since
      in: header
      schema: {type: integer, minimum: 0}
      description: "For a retry: retrySince of GET /status, read before the first attempt."

  responses:
    Done: {description: "The change is on the disks of a majority of the voters."}
    Failure: {description: "An error. ERRORS in fleet-api(7) explains each status.", schema: {$ref: Error}}
    OutcomeUnknown:
      description: "The change may or may not be applied. Repeat the request with the same Idempotency-Key to learn which."
      schema: {$ref: Error}

  schemas:
    Error:
      type: object
      required: [error]
      properties:
        error:
          type: object
          required: [code, message]
          properties:
            code: {type: integer, description: "The HTTP status."}
            message: {type: string, description: "For people. It may change, and may be empty."}
            reason:
              type: string
              enum: [no-leader, no-cluster, not-found, unit-destroyed, unit-expired, replicas-down, events-missed, not-reserved, wrong-hash,
                     downtime, settling, too-many-replicas, not-pulled]
              description: >-
                For programs. Status 503 has no-leader, or no-cluster if the host has not created or joined one. Status 404 has
                not-found; as in the first fleet, an unknown path and /units/{name} have no reason. The operations explain the other
                values. Versions before 2.7.0 send no reasons.
            detail: {type: string, description: "Its meaning depends on the reason."}
    Strings: {type: array, items: {type: string}}
    Count: {type: integer, format: int64, minimum: 0}
    Time: {type: integer, format: int64, description: "Milliseconds since 1970."}
    TimeOrNull: {type: [integer, "null"], format: int64, description: "Milliseconds since 1970; null if unknown."}
    CountOrNull: {type: [integer, "null"], format: int64, minimum: 0}
    Base64: {type: string, contentEncoding: base64}
    PageToken: {type: string, description: "If a response has this token, pass it unchanged to get the next page."}
    Labels: {type: object, additionalProperties: {type: string}, description: "The unit's labels. In a template, values may contain %i."}
    UnitStage:
      type: string
      enum: [inactive, loaded, launched]
      description: >-
        inactive: only stored (fleetctl submit). loaded: placed on a machine, and stopped (load, stop). launched: started (start).
    MachineState:
      type: string
      enum: [ready, joining, suspected, lost, hung, stopped, shutting-down, rebooting, missing]
      description: "See MACHINE STATES in fleet-api(7)."
    Availability:
      type: string
      enum: [active, cordoned, draining]
      description: "A cordoned machine gets no new units. The units of a draining machine also move if they fit elsewhere."
    Outcome:
      type: string
      enum: [active, finished, failed, unplaced, loaded, inactive, gone, waiting]
      description: "A unit is finished if it is a oneshot service that has ended, or if systemd has skipped it."
    Need:
      type: object
      description: "Why a unit waits for a service or a job (Needs=). Only the leader reports it."
      required: [state]
      properties:
        state: {type: string, enum: [met, coming, absent, failed]}
        unit: {type: string, description: "The unit at the end of the chain of needs."}
        reason: {type: string}
        continues: {type: boolean, description: "In a paused rollout: the leader is about to end the pause."}
