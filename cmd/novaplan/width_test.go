package main

import (
	"os"
	"slices"
	"strings"
	"testing"
)

const longNamedFleet = `
host "kvm" {
  for_each = toset(["fra1-rack12-node01", "fra1-rack12-node02", "fra1-rack14-node01"])
  name     = "${each.key}.example.org"
  uri      = "sim://${each.key}"
}
pool "vms" {
  path   = "/var/lib/libvirt/images/shared-nvme"
  shared = true
}
flavor "medium" {
  vcpus = 2
  ram   = "4GiB"
  disk  = "20GiB"
}
image "debian" { source = "https://example.org/os.qcow2" }
network "v4" {
  bridge  = "br0"
  cidr    = "192.168.100.0/24"
  gateway = "192.168.100.1"
}
network "v6" {
  bridge  = "br1"
  cidr    = "2001:db8:1234:5678:9abc:def0:1234::/112"
  gateway = "2001:db8:1234:5678:9abc:def0:1234:1"
}
module "checkout" {
  for_each = toset(["production"])
  source   = "./service"
  flavor   = flavor.medium
  image    = image.debian
  v4       = network.v4
  v6       = network.v6
}
`

const longNamedModule = `
variable "flavor" {}
variable "image" {}
variable "v4" {}
variable "v6" {}
volume "database" {
  for_each = toset(["primary", "replica"])
  size     = "100GiB"
}
instance "postgres" {
  for_each = toset(["primary", "replica"])
  flavor   = var.flavor
  image    = var.image
  nic { network = var.v4 }
  nic { network = var.v6 }
  attach { volume = volume.database[each.key] }
  backup {
    interval = "24h"
    folder   = "backups/nightly-of-production"
  }
}
`

const longNamedGuest = `module.checkout["production"].instance.postgres["primary"]`

// wideTables has commands, each with a long cell that it must not cut.
var wideTables = map[string]string{
	"status":                    "2001:db8:1234:5678:9abc:def0:1234:",
	"status -usage":             `module.checkout["production"].volume.database["replica"]`,
	"backup list":               longNamedGuest,
	"snapshot list":             "snapshot.before_the_upgrade",
	"trash list":                "`novaplan revert '" + longNamedGuest + "'`",
	"history":                   "REVISION",
	"history -all":              "EVENT",
	"capacity":                  "medium",
	"explain " + longNamedGuest: "fra1-rack14-node01.example.org",
}

// applyLongNames makes a fleet with a row in each table. It returns the folder, which is also the home.
func applyLongNames(t *testing.T) string {
	dir := t.TempDir()
	t.Chdir(dir)
	t.Setenv("HOME", dir)
	if err := os.Mkdir("service", 0o700); err != nil {
		t.Fatal(err)
	}
	for name, text := range map[string]string{"a.np.hcl": longNamedFleet, "service/a.np.hcl": longNamedModule} {
		if err := os.WriteFile(name, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	for _, line := range []string{
		"apply -auto-approve", "backup", "backup", "snapshot -all-disks -name before_the_upgrade", "rebuild -auto-approve",
	} {
		args := strings.Fields(line)
		if args[0] != "apply" {
			args = append(args, longNamedGuest)
		}
		printed(t, args...)
	}
	return dir
}

// rowsOfTables returns the lines of the paragraphs that begin with headings.
func rowsOfTables(out string) (rows []string) {
	for paragraph := range strings.SplitSeq(out, "\n\n") {
		if heading, _, _ := strings.Cut(paragraph, "  "); heading == strings.ToUpper(heading) {
			rows = append(rows, strings.Split(paragraph, "\n")...)
		}
	}
	return rows
}

func TestAPipeGetsOneLineForEachRowWithAllColumns(t *testing.T) {
	applyLongNames(t)
	for line, whole := range wideTables {
		out := printed(t, strings.Fields(line)...)
		isContinued := func(row string) bool { return strings.HasPrefix(row, " ") }
		if !strings.Contains(out, whole) || slices.ContainsFunc(rowsOfTables(out), isContinued) {
			t.Errorf("%s doesn't show %s, or folds a row:\n%s", line, whole, out)
		}
	}
	for line, headings := range map[string]string{
		"backup list":    "BACKUP OF MADE KIND STORED DISKS IN",
		"snapshot list":  "SNAPSHOT OF MADE DISK HOST KEPT",
		"history -all":   "EVENT WHEN KIND WHAT BY",
		"status -o wide": "ADDRESS FLAVOR SIZE MAC UUID DOMAIN",
	} {
		if out := printed(t, strings.Fields(line)...); !strings.Contains(strings.Join(strings.Fields(out), " "), headings) {
			t.Errorf("%s lacks the columns %s:\n%s", line, headings, out)
		}
	}
}
