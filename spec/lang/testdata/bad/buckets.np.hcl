backup_key "cut" { private_key = "AGE-SECRET-KEY-1HUSH" }

bucket "spelling" {
  endpoint   = "https://me:hush@s3.example.com/backups"
  bucket     = "backups/site"
  prefix     = "../other"
  region     = "eu west"
  ca_cert    = "ca.pem"
  access_key = "id"
  secret_key = "hush"
}

bucket "empty" {
  endpoint   = "https://s3.example.com"
  bucket     = "backups"
  access_key = ""
  secret_key = "hush"
}

bucket "good" {
  endpoint   = "https://s3.example.com"
  bucket     = "backups"
  access_key = "id"
  secret_key = "hush"
}

backup {
  interval = "24h"
  folder   = "near"
  bucket   = bucket.good
}

bucket "numeric" {
  endpoint   = "https://192.0.2.1"
  bucket     = "backups"
  addressing = "virtual"
  access_key = "id"
  secret_key = "hush"
}
