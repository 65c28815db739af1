# The kinds that Cozystack 1.6.2 defines, with the names and types that their sources give the fields that nix8s uses. An API server
# refuses to apply any other field.
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata: { name: packages.cozystack.io }
spec:
  group: cozystack.io
  scope: Cluster
  names: { kind: Package, plural: packages }
  versions:
    - name: v1alpha1
      served: true
      storage: true
      schema:
        openAPIV3Schema:
          type: object
          properties:
            status: { type: object, x-kubernetes-preserve-unknown-fields: true }
            spec:
              type: object
              properties:
                variant: { type: string }
                components:
                  type: object
                  additionalProperties: { type: object, properties: { values: { x-kubernetes-preserve-unknown-fields: true } } }
---
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata: { name: linstorsatelliteconfigurations.piraeus.io }
spec:
  group: piraeus.io
  scope: Cluster
  names: { kind: LinstorSatelliteConfiguration, plural: linstorsatelliteconfigurations }
  versions:
    - name: v1
      served: true
      storage: true
      schema:
        openAPIV3Schema:
          type: object
          properties:
            spec:
              type: object
              properties:
                nodeSelector: { type: object, additionalProperties: { type: string } }
                storagePools:
                  type: array
                  items:
                    type: object
                    required: [name]
                    properties:
                      name: { type: string, minLength: 3 }
                      lvmPool: { type: object }
                      lvmThinPool: { type: object, properties: { volumeGroup: { type: string }, thinPool: { type: string } } }
                      zfsPool: { type: object }
                      zfsThinPool: { type: object }
                      source: { type: object, properties: { hostDevices: { type: array, minItems: 1, items: { type: string } } } }
---
# nix8s only reads these.
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata: { name: helmreleases.helm.toolkit.fluxcd.io }
spec:
  group: helm.toolkit.fluxcd.io
  scope: Namespaced
  names: { kind: HelmRelease, plural: helmreleases }
  versions: [{ name: v2, served: true, storage: true, schema: { openAPIV3Schema: { type: object, x-kubernetes-preserve-unknown-fields: true } } }]
