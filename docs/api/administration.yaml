# Creating and joining a cluster, tokens, certificates, settings and backups.
paths:
  /fleet/v1/init:
    post:
      operationId: createCluster
      summary: Create a cluster on this host, which must not belong to one
      description: Allowed only on the host's local socket.
      x-role: admin
      requestBody:
        schema:
          type: object
          properties:
            voters: {$ref: Count}
      responses:
        200: {description: "The host is the leader.", schema: {$ref: Membership}}

  /fleet/v1/join:
    post:
      operationId: joinCluster
      summary: Join this host to a cluster
      description: Allowed only on the host's local socket. If the client disconnects, the host stops trying.
      x-role: admin
      requestBody:
        required: true
        schema:
          type: object
          required: [addresses]
          properties:
            addresses: {$ref: Strings, description: "Members of the cluster, as HOST:PORT."}
            token: {type: string}
            timeoutMS: {type: integer, default: 30000}
      responses:
        200: {description: "The host has joined.", schema: {$ref: Membership}}
        403: {$ref: Failure, description: "The cluster refuses the host, and the message says why."}
        504: {$ref: Failure, description: "The time is up, and the message has the last error."}

  /fleet/v1/join-tokens:
    get:
      operationId: listJoinTokens
      summary: List the join tokens, without their secrets
      x-role: viewer
      parameters: [$ref: stale]
      responses:
        200:
          description: All tokens.
          schema:
            type: object
            properties:
              tokens: {type: array, items: {$ref: JoinToken}}
    post:
      operationId: createJoinToken
      summary: Create a join token
      x-role: admin
      x-retries: true
      requestBody:
        schema:
          type: object
          properties:
            ttl: {type: string, default: 1h, description: "A time span as in systemd.time(7)."}
            uses: {$ref: Count, description: "How many hosts the token admits. The default is any number."}
      responses:
        200: {description: "The token. A repeated request returns the same one.", schema: {$ref: JoinToken}}

  /fleet/v1/join-tokens/{id}:
    delete:
      operationId: revokeJoinToken
      summary: Revoke a join token
      x-role: admin
      x-retries: true
      parameters:
        - {name: id, in: path, required: true, schema: {type: string}}
      responses:
        204: {$ref: Done}

  /fleet/v1/authority:
    get:
      operationId: getAuthority
      summary: Read the state of the cluster's certificate authority (CA)
      x-role: viewer
      parameters: [$ref: stale]
      responses:
        200: {description: "The CA.", schema: {$ref: Authority}}
        404: {$ref: Failure, description: "The cluster is insecure."}
    post:
      operationId: rotateAuthority
      summary: Control the rotation of the CA
      x-role: admin
      x-retries: true
      requestBody:
        required: true
        schema:
          type: object
          required: [action]
          properties:
            action:
              type: string
              enum: [rotate, cancel, force]
              description: cancel is possible until certificates are issued. force takes the next step without the remaining machines.
      responses:
        200: {description: "The CA afterwards.", schema: {$ref: Authority}}

  /fleet/v1/client-certificates:
    get:
      operationId: listClientCertificates
      summary: List the issued client certificates
      description: Expired certificates are dropped when new ones are issued.
      x-role: viewer
      parameters: [$ref: stale]
      responses:
        200:
          description: All certificates.
          schema:
            type: object
            properties:
              certificates: {type: array, items: {$ref: ClientCertificate}}
    post:
      operationId: issueClientCertificate
      summary: Issue a client certificate
      x-role: admin
      x-retries: true
      requestBody:
        required: true
        schema:
          type: object
          required: [name, role, request]
          properties:
            name: {type: string, description: "A scheduler's name must not contain \"@\"."}
            role: {$ref: Role}
            ttl: {type: string, default: 365d, description: "A time span of at least 1s. It is capped at the lifetime of the CA."}
            request: {type: string, description: "A PKCS#10 request in PEM format, for an ECDSA P-256 key. Its subject is ignored."}
      responses:
        200: {description: "The certificate. A repeated request returns the same one.", schema: {$ref: ClientCertificate}}
        400: {$ref: Failure, description: "Also in an insecure cluster."}
        413: {$ref: Failure, description: "There are already 1024 valid certificates."}

  /fleet/v1/client-certificates/{serial}:
    delete:
      operationId: revokeClientCertificate
      summary: Revoke a certificate, or all certificates of a client
      description: The leader refuses them at once.
      x-role: admin
      x-retries: true
      parameters:
        - {name: serial, in: path, required: true, schema: {type: string}, description: "A serial number, or the name of a client."}
      responses:
        204: {$ref: Done}

  /fleet/v1/settings:
    get:
      operationId: listSettings
      summary: List the cluster settings, sorted by name
      description: fleetctl(1) describes the settings.
      x-role: viewer
      parameters: [$ref: stale]
      responses:
        200: {description: "All settings.", schema: {$ref: Settings}}
    patch:
      operationId: changeSettings
      summary: Change settings atomically
      x-role: admin
      x-retries: true
      requestBody:
        required: true
        schema:
          type: object
          required: [settings]
          properties:
            settings:
              type: object
              additionalProperties: {type: [string, integer, "null"]}
              description: The values by name. null restores the default.
      responses:
        200: {description: "All settings, with the new values.", schema: {$ref: Settings}}
        400: {$ref: Failure, description: "A name is unknown, or a value is out of range. Nothing has changed."}

  /fleet/v1/level:
    get:
      operationId: getFeatureLevel
      summary: Read the cluster's feature level
      description: A change that needs a feature of a higher level is refused with 409.
      x-role: viewer
      x-releaser: true
      parameters: [$ref: stale]
      responses:
        200:
          description: The level.
          schema:
            type: object
            required: [level, newest]
            properties:
              level: {$ref: Count}
              newest: {$ref: Count, description: "The highest level that the leader supports."}
              waits:
                type: array
                description: The features that are not enabled, because some machines do not support them yet.
                items:
                  type: object
                  required: [level, version, features]
                  properties:
                    level: {$ref: Count}
                    version: {type: string}
                    features: {type: string}

  /fleet/v1/backup:
    get:
      operationId: beginBackup
      summary: Take a snapshot that includes all acknowledged changes
      x-role: admin
      parameters:
        - name: credentials
          in: query
          schema: {type: string, enum: ["yes"]}
          description: Includes the values of credentials. Refused over plain HTTP.
      responses:
        200: {description: "The snapshot is ready for the download.", schema: {$ref: Backup}}
        429: {$ref: Failure, description: "Four snapshots are already being downloaded."}

  /fleet/v1/backup/{id}:
    get:
      operationId: readBackup
      summary: Download one chunk of a snapshot
      description: >-
        The leader keeps a snapshot for 30 s after the latest request, for 3 s after the final chunk, and only while it is the leader.
      x-role: admin
      parameters:
        - {name: id, in: path, required: true, schema: {type: string}}
        - {name: offset, in: query, schema: {$ref: Count}}
      responses:
        200:
          description: The chunk.
          schema:
            type: object
            required: [offset]
            properties:
              offset: {$ref: Count}
              data: {$ref: Base64}
        404: {$ref: Failure, description: "The snapshot is gone. Start again with a new one."}

components:
  schemas:
    Role: {type: string, enum: [admin, operator, viewer, scheduler, releaser]}

    Membership:
      type: object
      required: [cluster, machineID, address, machines]
      properties:
        cluster: {type: string}
        machineID: {type: string}
        address: {type: string}
        machines: {$ref: Count}

    JoinToken:
      type: object
      required: [id, state, created, expires, used]
      properties:
        id: {type: string}
        state: {type: string, enum: [valid, expired, revoked, used up]}
        created: {$ref: Time}
        expires: {$ref: Time}
        uses: {$ref: Count, description: "Left out if the token admits any number of hosts."}
        used: {$ref: Count}
        token: {type: string, description: "The secret. Only the request that creates the token returns it."}

    Authority:
      type: object
      required: [fingerprint, expires, stage]
      properties:
        fingerprint: {type: string, description: "The SHA-256 fingerprint."}
        expires: {$ref: Time}
        expiresSoon: {type: boolean, description: "Present during the last year."}
        stage:
          type: string
          enum: [steady, spreading, reissuing]
          description: While spreading, the next CA is trusted, too. While reissuing, the previous CA is still trusted.
        since: {$ref: Time}
        waiting:
          type: array
          description: The machines that the next step waits for.
          items:
            type: object
            properties:
              machineID: {type: string}
              hostname: {type: string}
              state: {$ref: MachineState}

    ClientCertificate:
      type: object
      required: [serial, name, role, state, issued, expires]
      properties:
        serial: {type: string}
        name: {type: string}
        role: {$ref: Role}
        state: {type: string, enum: [valid, expired, revoked]}
        issued: {$ref: Time}
        expires: {$ref: Time}
        certificate: {type: string, description: "When it is issued: the certificate in PEM format."}
        authorities: {type: string, description: "When it is issued: the CA certificates that sign the machines' certificates, in PEM format."}

    Settings:
      type: object
      required: [settings]
      properties:
        warnings: {$ref: Strings, description: "After a change, for people: the units that do not follow it."}
        settings:
          type: array
          items:
            type: object
            description: A setting of a newer version that the leader does not know has no default and no limits.
            required: [name, meaning]
            properties:
              name: {type: string}
              value: {type: string}
              default: {type: string}
              limits: {type: string, description: "For people: the allowed values."}
              meaning: {type: string}
              pending:
                type: array
                items: {type: string}
                description: "Of private_ports, for people: the machines that may not follow the value yet, each with its reason."

    Backup:
      type: object
      required: [id, version, changes, units, contents, machines, size]
      properties:
        id: {type: string, description: "For the download."}
        cluster: {type: string}
        made: {type: string, description: "The date and time, as a text."}
        version: {type: string, description: "The version of fleet."}
        host: {type: string, description: "The leader's host name."}
        changes: {$ref: Count}
        units: {$ref: Count}
        contents: {$ref: Count, description: "The number of stored unit files."}
        machines: {$ref: Count}
        size: {$ref: Count}
        credentials: {$ref: Count, description: "The number of values that the snapshot has."}
        credentialsLeftOut: {$ref: Count, description: "The number of values that it lacks."}
        filesLeftOut:
          type: array
          description: A snapshot has no large files. These are up to 1000 of those that units need.
          items:
            type: object
            properties:
              unit: {type: string}
              path: {type: string}
              size: {$ref: Count}
              sha256: {$ref: Sha256}
        filesLeftOutCount: {$ref: Count}
