//go:build lab

package kvm

import (
	"fmt"
	"os"
	"os/exec"
	"regexp"
	"strings"
)

// quickstartOverISCSI runs examples/quickstart with volume groups as its pools. kvm1 exports the LUN of the shared one.
// There are two hosts, so each may take all web servers, and the guests don't ping each other for ever.
func quickstartOverISCSI(f fleet) {
	f.on("kvm1", `truncate -s 1G /srv/lun.img; systemctl start tgt; target() { tgtadm --lld iscsi --tid 1 "$@"; }
		target --mode target --op new -T iqn.2026-01.org.example:array
		target --mode logicalunit --op new --lun 1 -b /srv/lun.img
		target --mode target --op bind -I ALL`)
	for _, host := range hosts {
		f.on(host, `echo InitiatorName=iqn.2026-01.org.example:$HOSTNAME >/etc/iscsi/initiatorname.iscsi
			sed -i -E 's/(noop_out_(interval|timeout)) = .*/\1 = 0/' /etc/iscsi/iscsid.conf; systemctl restart iscsid
			iscsiadm -m discovery -t sendtargets -p 10.99.0.11 --login; udevadm wait /dev/sda
			vgs array || vgcreate array /dev/sda`)
	}
	f.writeQuickstart()
	f.want(f.apply(), "5 instances to create")
	for _, in := range f.instances() {
		f.awaitBoot(in)
		f.inGuest(in.Address, "hostname >/tmp/name; echo disk of $(hostname) >/data/name; sync")
	}
	f.edit("fleet.np.hcl", `"active"`, `"drain"`)
	f.want(f.apply(), "live, shared disk", "live, local disk", "0 to interrupt")
	f.settled()
	for _, in := range f.instances() {
		f.want(in.HostName+" "+f.inGuest(in.Address, "cat /tmp/name; ping -c 1 -W 60 10.99.0.101"), "kvm2 "+in.Name)
		f.on("kvm2", fmt.Sprintf("dd bs=1M iflag=direct if=%s | grep -qF 'disk of %s'", f.diskOf(in, 0), in.Name))
	}
	f.must(os.Remove(f.path("instances.np.hcl")))
	f.apply()
	f.run("trash", "purge", "-all", "-confirm", "groups")
	for _, host := range hosts {
		f.on(host, `test -z "$(lvs --noheadings array)"; vgchange -an array; iscsiadm -m node --logout`)
	}
}

func (f fleet) writeQuickstart() {
	f.Helper()
	rewrite := func(file string, edits ...string) {
		f.Helper()
		text := f.read(f.repo + "/examples/quickstart/" + file)
		for i := 0; i < len(edits); i += 2 {
			old := regexp.MustCompile(edits[i]).FindString(text)
			if old == "" {
				f.Fatalf("%s has no %s", file, edits[i])
			}
			text = strings.ReplaceAll(text, old, edits[i+1])
		}
		f.write(file, text)
	}
	uri := func(host string) string {
		return fmt.Sprintf("%q\npeer_uri = %q", f.target(host).URI, f.target(host).PeerURI)
	}
	const group = "type = \"logical\"\nvolume_group = "
	rewrite("fleet.np.hcl", `"quickstart"`, `"groups"`, `10\.77\.0`, "10.99.0",
		`"qemu.*11/system"`, uri("kvm1"), `"qemu.*12/system"`, uri("kvm2"),
		`(?s)host "kvm3".*?\n}`, "fencing {\nenabled = false\nleases = \"/srv/vms/leases\"\n}",
		`path += "/srv/shared"`, group+`"array"`, `path = "/var/lib.*`, group+`"own"`,
		`/var/tmp/.*qcow2`, f.output(exec.Command(f.repo+"/examples/lab/lab", "guest")))
	rewrite("instances.np.hcl", "192MiB", "128MiB", "256MiB", "64MiB", "per_host = 2", "per_host = 3",
		"user_data = local.hello", "")
}
