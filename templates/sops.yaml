# The age keys that can decrypt the files in secrets/. sops (`secrets.provider: sops`) reads this file, and so does nix8s
# if the configuration has no `secrets.recipients`. Give each person and each CI runner a separate key. To add a key,
# list it here and in `secrets.recipients` (if set), then run `nix8s secrets generate`.
creation_rules:
  - path_regex: ^secrets/.*\.yaml$
    key_groups:
      - age:
          - RECIPIENT
