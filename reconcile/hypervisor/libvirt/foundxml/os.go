package foundxml

import (
	"cmp"
	"strings"
)

// osNames spells the systems whose names aren't just their libosinfo ids with a capital letter.
var osNames = map[string]string{
	"win": "Windows", "rhel": "RHEL", "almalinux": "AlmaLinux", "rocky": "Rocky Linux", "centos": "CentOS",
	"centos-stream": "CentOS Stream", "ol": "Oracle Linux", "sles": "SLES", "opensuse": "openSUSE",
	"archlinux": "Arch Linux", "alpinelinux": "Alpine Linux", "nixos": "NixOS",
	"freebsd": "FreeBSD", "openbsd": "OpenBSD", "netbsd": "NetBSD",
}

// osName turns a libosinfo id, such as http://debian.org/debian/11, into a name.
func osName(id string) string {
	parts := strings.Split(id, "/")
	if len(parts) != 5 || parts[3] == "" || parts[3] == "unknown" {
		return ""
	}
	system, version := parts[3], parts[4]
	name := cmp.Or(osNames[system], strings.ToUpper(system[:1])+system[1:])
	if year, ok := strings.CutPrefix(version, "2k"); ok && system == "win" {
		year, release, _ := strings.Cut(year, "r")
		if version = "Server 2" + strings.Repeat("0", max(0, 3-len(year))) + year; release != "" {
			version += " R" + release
		}
	}
	return strings.ToValidUTF8(strings.TrimSuffix(name+" "+strings.TrimSuffix(version, "-unknown"), " unknown"), "")
}
