package domainxml

import (
	"cmp"
	"encoding/xml"
	"net"
	"path"
	"slices"
	"strings"

	"github.com/google/uuid"

	"github.com/novaplan/novaplan/internal/xmlpatch"
)

// CephLogin is the part of a disk's or a pool's <source> that says how to reach Ceph.
type CephLogin struct {
	Monitors []CephMonitor `xml:"host"`
	Auth     *CephAuth     `xml:"auth"` // nil if the cluster asks for none
}

// CephMonitor is the address of a monitor.
type CephMonitor struct {
	Name string `xml:"name,attr"`
	Port string `xml:"port,attr,omitempty"`
}

// CephAuth names a user, and the libvirt secret with its key.
type CephAuth struct {
	Type   string `xml:"type,attr,omitempty"` // only in a pool
	User   string `xml:"username,attr"`
	Secret struct {
		Type  string `xml:"type,attr,omitempty"` // only in a disk
		UUID  string `xml:"uuid,attr,omitempty"`
		Usage string `xml:"usage,attr,omitempty"`
	} `xml:"secret"`
}

// OwnCephAuth names novaplan's secret for a user of a pool. Its UUID is the same on all hosts, as migrations require.
func OwnCephAuth(pool, user string) *CephAuth {
	auth := &CephAuth{User: user}
	auth.Secret.UUID = uuid.NewSHA1(uuid.NameSpaceURL, []byte(Namespace+"/"+pool+"/"+user)).String()
	return auth
}

// OwnCephLogin returns the login with OwnCephAuth. A monitor is a host with or without a port.
func OwnCephLogin(pool, user string, monitors []string) CephLogin {
	login := CephLogin{Auth: OwnCephAuth(pool, user)}
	for _, monitor := range monitors {
		name, port, err := net.SplitHostPort(monitor)
		if err != nil {
			name = strings.Trim(monitor, "[]")
		}
		login.Monitors = append(login.Monitors, CephMonitor{name, port})
	}
	return login
}

// Equal reports whether two logins have the same monitors, user and secret.
func (l CephLogin) Equal(other CephLogin) bool { return l.PoolXML() == other.PoolXML() }

// IsLike reports whether two logins are those of one user in one cluster.
func (l CephLogin) IsLike(other CephLogin) bool {
	return l.Auth != nil && other.Auth != nil && l.Auth.User == other.Auth.User &&
		slices.ContainsFunc(l.Monitors, func(m CephMonitor) bool {
			return slices.ContainsFunc(other.Monitors, func(o CephMonitor) bool { return o.Name == m.Name })
		})
}

// PoolXML returns the login's elements for the <source> of a pool.
func (l CephLogin) PoolXML() string { return l.xml("ceph", "") }

func (l CephLogin) xml(authType, secretType string) string {
	if l.Auth != nil {
		auth := *l.Auth
		auth.Type, auth.Secret.Type, l.Auth = authType, secretType, &auth
	}
	return strings.TrimSuffix(strings.TrimPrefix(encodeElement(l), "<CephLogin>"), "</CephLogin>")
}

// WithLogins gives the disks in Ceph that novaplan has written the login that find returns for their pool. find is
// given the one that the disk has, which is without monitors if the disk is new. Other disks keep theirs.
func WithLogins(text string, find func(pool string, has CephLogin) (CephLogin, error)) (string, error) {
	if !strings.Contains(text, "rbd") {
		return text, nil
	}
	root, err := xmlpatch.Parse(text)
	if err != nil {
		return "", err
	}
	var edits []xmlpatch.Splice
	root.Walk(func(e *xmlpatch.Element) bool {
		if err != nil || !e.Is("source") || e.Attr("protocol") != "rbd" {
			return true
		}
		var has CephLogin
		pool := path.Dir(SourcePath(e))
		err = xml.Unmarshal([]byte(e.XML()), &has)
		if has.Auth == nil || has.Auth.Secret.UUID != OwnCephAuth(pool, has.Auth.User).Secret.UUID {
			return false
		}
		want, findErr := find(pool, has)
		if err = cmp.Or(err, findErr); !want.Equal(has) {
			edits = append(edits, e.Put("auth", want.xml("", "ceph")))
			for _, monitor := range e.All("host") {
				edits = append(edits, monitor.Replace(""))
			}
		}
		return false
	})
	return root.Document(edits...), err
}
