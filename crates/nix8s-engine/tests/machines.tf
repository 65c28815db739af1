# What nix8s gives to the files of a user, and what it reads from them (docs/guides/terraform.md).
variable "machines" { type = any }
variable "user_data" {
  type      = map(string)
  sensitive = true
}
output "machines" {
  value = { for name, machine in terraform_data.machine : name => machine.output }
}
