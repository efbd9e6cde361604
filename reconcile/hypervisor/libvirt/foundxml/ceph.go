package foundxml

import (
	"cmp"
	"net"

	"github.com/novaplan/novaplan/internal/xmlpatch"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/spec"
)

// cephLogin returns the monitors and the user of a <disk> or a <pool>. Nova writes <auth> beside the source.
func cephLogin(e *xmlpatch.Element) *hypervisor.CephLogin {
	login := &hypervisor.CephLogin{
		User: cmp.Or(e.Child("source", "auth").Attr("username"), e.Child("auth").Attr("username")),
	}
	for _, host := range e.Child("source").All("host") {
		monitor := host.Attr("name")
		if port := host.Attr("port"); port != "" {
			monitor = net.JoinHostPort(monitor, port)
		}
		login.Monitors = append(login.Monitors, monitor)
	}
	return login
}

// DescribeCephPool parses the XML of a pool of type rbd.
func DescribeCephPool(text string) (hypervisor.FoundPool, error) {
	root, err := parse(text)
	if err != nil {
		return hypervisor.FoundPool{}, err
	}
	return hypervisor.FoundPool{
		Name: root.Child("name").Text(), Path: spec.RBDPrefix + root.Child("source", "name").Text(),
		Ceph: cephLogin(root),
	}, nil
}
