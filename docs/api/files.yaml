# The files and the credentials of units; see FILES OF UNITS in fleet-api(7). They need feature level 9.
paths:
  /fleet/v1/missing-files:
    post:
      operationId: findMissingFiles
      summary: Ask which of up to 1000 small files or manifests must be stored
      x-role: viewer
      requestBody:
        required: true
        schema:
          type: object
          required: [hashes]
          properties:
            hashes: {type: array, items: {$ref: Sha256}}
      responses:
        200:
          description: The hashes that the cluster lacks.
          schema:
            type: object
            required: [missing]
            properties:
              missing: {type: array, items: {$ref: Sha256}}

  /fleet/v1/files:
    post:
      operationId: storeSmallFiles
      summary: Store up to 1000 small files or manifests, of 768 KiB together
      description: A file is kept while a revision uses it, and for an hour before its first use.
      x-role: operator
      x-retries: true
      requestBody:
        required: true
        schema:
          type: object
          required: [files]
          properties:
            files: {type: array, items: {$ref: Base64}}
      responses:
        204: {$ref: Done}
        507: {$ref: Failure, description: "The cluster's small files would exceed 256 MiB."}

  /fleet/v1/files/{sha256}:
    get:
      operationId: getSmallFile
      summary: Read a small file or a manifest
      description: A file with the values of a Compose service's `env_file` needs the role operator.
      x-role: viewer
      parameters:
        - {name: sha256, in: path, required: true, schema: {$ref: Sha256}}
        - $ref: stale
      responses:
        200:
          description: The file.
          schema:
            type: object
            required: [data]
            properties:
              data: {$ref: Base64}

  /fleet/v1/file-store:
    get:
      operationId: getFileStore
      summary: List the large files
      x-role: viewer
      responses:
        200:
          description: The totals, and the first 4096 files.
          schema:
            type: object
            required: [count, size, neededSize, limit, voters, files]
            properties:
              count: {$ref: Count}
              size: {$ref: Count}
              neededSize: {$ref: Count, description: "The size of the files that cannot be dropped."}
              limit: {$ref: Count, description: "The setting file_store_size."}
              voters: {$ref: Count}
              files: {type: array, items: {$ref: LargeFile}}
    post:
      operationId: reserveLargeFiles
      summary: Reserve space for up to 16384 large files, for 30 s
      description: Repeat the request until the unit is stored.
      x-role: operator
      requestBody:
        required: true
        schema:
          type: object
          required: [files]
          properties:
            files:
              type: array
              items:
                type: object
                required: [sha256, size]
                properties:
                  sha256: {$ref: Sha256}
                  size: {$ref: Count}
            dryRun: {type: boolean, description: "Reserves nothing."}
      responses:
        200:
          description: The space is reserved.
          schema:
            type: object
            required: [pending, voters]
            properties:
              pending: {type: array, items: {$ref: LargeFile}, description: "The files that are on no majority of the voters."}
              voters: {$ref: Count}
              copyError: {type: string, description: "Why too few voters can get a copy at the moment."}
        507: {$ref: Failure, description: "The files do not fit into file_store_size."}

  /fleet/v1/uploads:
    post:
      operationId: uploadPiece
      summary: Send a piece of a reserved file to the contacted host
      description: A piece at an offset other than the next is ignored, so the request may be repeated. A partial file is kept for two minutes.
      x-role: operator
      requestBody:
        required: true
        description: One line of JSON (x-first-line), followed by the bytes, if any.
        content:
          application/octet-stream:
            x-first-line:
              type: object
              required: [sha256, size]
              properties:
                sha256: {$ref: Sha256}
                size: {$ref: Count}
                offset: {$ref: Count}
                canList: {type: boolean, description: "The client follows listOffset, so the host may reuse parts of its other files."}
                uncompressedSize:
                  $ref: Count
                  description: >-
                    The bytes are one zstd frame (RFC 8878) with this many bytes of the file, at most 16 MiB. Only for a host
                    that has responded with canDecompress, and not with isList. Since 3.3.0.
                isList: {type: boolean, description: "The bytes are the list of the chunks at the offset (protocol/chunks.h in the sources)."}
      responses:
        200:
          description: The progress.
          schema:
            type: object
            required: [offset, complete]
            properties:
              offset: {$ref: Count, description: "How many bytes the host has."}
              complete: {type: boolean, description: "The host has verified the whole file."}
              listOffset: {$ref: Count, description: "The host wants the list of chunks from this offset."}
              wanted: {$ref: Count, description: "How many bytes to send next. With 0, repeat the request without bytes."}
              missing: {$ref: Count, description: "Like wanted, but not cut to 1 MiB: for larger pieces. Since 3.3.0."}
              canDecompress: {type: boolean, description: "The host accepts uncompressedSize. Since 3.3.0."}
              busyMs: {$ref: Count, description: "How long the host has worked on the request. Since 3.3.0."}
        400: {$ref: Failure, description: "Also for a damaged frame, or one of another size. The earlier bytes stay."}
        409: {$ref: Failure, description: "The reason is not-reserved or wrong-hash."}
        429: {$ref: Failure, description: "The host is busy, or old revisions are making space on its disk. Repeat the request."}
        507: {$ref: Failure, description: "The host's disk is too full."}

  /fleet/v1/credentials:
    get:
      operationId: listCredentials
      summary: List the credentials
      description: No response has the value of a credential, its hash or its size.
      x-role: viewer
      parameters: [$ref: pageSize, $ref: nextPageToken, $ref: stale]
      responses:
        200:
          description: A page of credentials.
          schema:
            type: object
            properties:
              credentials: {type: array, items: {$ref: Credential}}
              nextPageToken: {$ref: PageToken}

  /fleet/v1/deliveries/{name}:
    parameters:
      - {name: name, in: path, required: true, description: The name of a credential., schema: {type: string}}
    get:
      operationId: getDelivery
      summary: Tell whether the units that use a credential run with its value
      description: A unit whose MaySetCredential= has the name needs no role for this on /run/fleet/units.sock, nor for setCredential.
      x-role: viewer
      responses:
        200:
          description: The worst state among those units.
          schema:
            type: object
            required: [state]
            properties:
              state: {$ref: DeliveryState}
              reason: {type: string}
        404: {$ref: Failure, description: "The credential does not exist, or has no value."}

  /fleet/v1/credentials/{name}:
    parameters:
      - {name: name, in: path, required: true, schema: {type: string}}
    put:
      operationId: setCredential
      summary: Set a credential, and restart the units that use it
      description: >-
        A retry is recognized by its key alone, not by its body. A name that ends in * is a prefix: the body has onlyOn or readmit,
        and no value. Its limit applies to all credentials with that prefix, also to later ones. That needs feature level 13.
      x-role: operator
      x-retries: true
      requestBody:
        required: true
        schema:
          type: object
          properties:
            value: {$ref: Base64}
            trialValue: {$ref: Base64, description: "Instead of value, for a dry run: all is checked, and nothing is stored. Since 3.1.0."}
            noRestart: {type: boolean}
            onlyNew: {type: boolean, description: "Fail with 409 if the credential exists with another value."}
            message: {type: string, description: "A message for the history."}
            onlyOn:
              $ref: Strings
              description: >-
                The machines that may get the value. An empty array allows all machines, and without this member the limit stays.
                Changing the limit needs the role admin. It readmits the machines that it names.
            readmit:
              $ref: Strings
              description: >-
                Machines of the limit that have joined with a new key, and may get the stored value again. The body then has neither
                value nor onlyOn. It needs the role admin.
      responses:
        200:
          description: The credential is set.
          schema:
            type: object
            required: [name]
            properties:
              name: {type: string}
              version: {$ref: Count}
              valueChanged: {type: boolean}
              machinesChanged: {type: boolean}
              uncovered: {$ref: Strings, description: "In a dry run: the published names that would lose their valid certificate. Since 3.2.0."}
              moves: {$ref: Strings, description: "The units that the new limit takes off their machines."}
              warnings: {$ref: Strings}
              units:
                type: array
                description: The units that use the credential.
                items:
                  type: object
                  required: [name]
                  properties:
                    name: {type: string}
                    revision: {$ref: Count, description: "The revision of the unit's rolling restart."}
                    outdated: {type: boolean, description: "The unit keeps running with the old value."}
                    unreachable: {$ref: Strings, description: "The host names of machines that still start the unit with the old value."}
        400: {$ref: Failure, description: "Also over plain HTTP, and in an insecure cluster."}
        409: {$ref: Failure, description: "The restart would continue a paused rollout, or a retry or onlyNew meets another value."}
        429: {$ref: Failure, description: "A unit with MaySetCredential= has made too many changes."}
        507: {$ref: Failure, description: "The space for credentials, or the unit's share of it, is used up."}
    delete:
      operationId: removeCredential
      summary: Remove a credential
      x-role: operator
      x-retries: true
      parameters:
        - {name: force, in: query, schema: {type: string, enum: ["yes"]}, description: "Even if a unit uses the credential."}
      responses:
        204: {$ref: Done}
        409: {$ref: Failure, description: "A loaded or launched unit uses the credential."}

  /fleet/v1/pull:
    post:
      operationId: pullImage
      summary: Let machines pull an image by its tag, and return the digest
      description: >-
        Changes no unit. To run the digest, store the container with the option Digest= in its section X-Fleet-Quadlet,
        and with a ResolvedBy= there for each item of resolvedBy. Without these, the digest binds all machines.
        While the response has pending, repeat the request with its machineID.
        A releaser may only pull with release.
      x-role: operator
      x-releaser: true
      requestBody:
        required: true
        schema:
          type: object
          properties:
            image: {type: string, description: "Required without release."}
            release: {type: boolean, description: "Pulls for POST /releases, with the repository and the options of the stored unit."}
            tag: {type: string, description: "With release. The default is the last released tag, or else the one in Image=."}
            unit: {type: string, description: "Prefers a machine of this unit."}
            machineID: {type: string, description: "Prefers this machine, if it fits the unit."}
            options: {type: array, items: {$ref: UnitOption}, description: "Of the container. Flags such as --tls-verify in PodmanArgs= apply. Only machines that fit these options are asked."}
      responses:
        200:
          description: The digest; or that the pull goes on; or only a warning, if no machine fits a unit that is not stored yet.
          schema:
            type: object
            properties:
              machineID: {type: string}
              digest: {type: string}
              pending: {type: boolean}
              ticket: {type: string, description: "With release. Keep that of the first response for POST /releases."}
              trusted: {type: boolean, description: "The machine may keep the cluster's data, so the digest serves other units, too."}
              resolvedBy: {type: array, items: {type: string}, description: "The ids of the machines that have named the digest."}
              volumes: {$ref: Strings, description: "The paths of the image's VOLUME instructions. Absent if the machine has not told them, or if there are more than 16. Since 3.3.0."}
              warning: {type: string}
        409: {$ref: Failure, description: "The pull has failed, machines name different digests, or no machine fits."}

components:
  schemas:
    Sha256: {type: string, description: "A SHA-256 in lower-case hex."}

    LargeFile:
      type: object
      required: [sha256, size, state, copies]
      properties:
        sha256: {$ref: Sha256}
        size: {$ref: Count}
        state: {type: string, enum: [missing, copying, stored], description: "Upload a file that is missing."}
        copies: {$ref: Count, description: "The number of voters that have the file."}
        needed: {type: boolean, description: "In the list: the file cannot be dropped."}

    Credential:
      type: object
      required: [name, state]
      properties:
        name: {type: string}
        state: {type: string, enum: [set, missing, removed, prefix]}
        version: {$ref: Count}
        changed: {$ref: Time}
        user: {type: string}
        onlyOn: {$ref: Strings, description: "The IDs of the only machines that may get the value, unless they have lapsed."}
        limitedBy: {$ref: Strings, description: "The prefixes whose limits apply, too."}
        lapsed: {$ref: Strings, description: "Those of onlyOn that have joined with a new key or were removed, and do not get the value."}
        units: {$ref: Strings, description: "The first 1000 units that use the credential."}
        unitCount: {$ref: Count}
        outdated: {$ref: Strings, description: "The first 1000 instances that run with an older value."}
        outdatedCount: {$ref: Count}
