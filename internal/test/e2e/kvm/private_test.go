//go:build lab

package kvm

import (
	"fmt"
	"strings"
)

// privateDrain empties kvm1 with nothing set up, so that confined QEMUs use the certificates that novaplan places.
// kvm2's firewall counts the packets in which it can read a guest's firmware or disk, and the bytes of migrations.
func privateDrain(f fleet) {
	const memory, disk = "SeaBIOS", "UUUUUUUUUUUUUUUU"
	f.on("kvm2", `iptables -N readable; iptables -A INPUT -j readable; iptables -A readable -p tcp --dport 49152:49215
		for text in `+memory+" "+disk+`; do iptables -A readable -m string --algo bm --string $text; done`)
	count := func() (bytes, ofMemory, ofDisk int) {
		_, err := fmt.Sscan(f.on("kvm2", "iptables -vxnL readable | awk 'NR > 2 { print $2 }'"), &bytes, &ofMemory, &ofDisk)
		f.must(err)
		return bytes, ofMemory, ofDisk
	}
	for _, in := range f.instances() {
		if in.HostName == "kvm1" {
			f.awaitBoot(in)
			f.inGuest(in.Address, "yes "+disk+" | head -n 9999 >/data/marker; sync")
		}
	}
	uri := `uri = "qemu+ssh://root@kvm1.example.org/system"`
	f.write("fleet.np.hcl", f.readme(uri, "\n"+uri+"\nmode = \"drain\"\n"))
	f.want(f.apply(), " live)")
	for _, in := range f.instances() {
		f.want(in.HostName, "kvm2")
		f.wantConfinedKVM(in)
	}
	if bytes, ofMemory, ofDisk := count(); bytes < 1<<20 || ofMemory+ofDisk > 0 {
		f.Errorf("of %d bytes, packets with %d show memory, and with %d a disk", bytes, ofMemory, ofDisk)
	}
	f.on("kvm1", "echo "+memory+disk+" >/dev/udp/10.99.0.12/9")
	if _, ofMemory, ofDisk := count(); ofMemory == 0 || ofDisk == 0 {
		f.Error("the firewall misses plain text")
	}
	for _, host := range hosts {
		if denied := f.on(host, "dmesg | grep DENIED || true"); strings.Contains(denied, "/etc/pki") {
			f.Errorf("%s: %s", host, denied)
		}
	}
	f.on("kvm2", "iptables -D INPUT -j readable; iptables -F readable; iptables -X readable")
	f.write("fleet.np.hcl", f.readme())
	f.apply()
}
