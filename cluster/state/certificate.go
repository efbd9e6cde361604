package state

import (
	"strings"
	"time"
)

// Limits on revoked certificates.
const (
	maxRevokedCertificates = 10_000
	maxCertificateText     = 128 // bytes of a serial number and of a name
)

// RevokedCertificate is a certificate that is no longer accepted. It is dropped some time after it has expired.
type RevokedCertificate struct {
	Serial  string    `json:"serial"`         // hexadecimal, lower case
	Name    string    `json:"name,omitempty"` // the holder, if known
	Role    string    `json:"role,omitempty"`
	Expires time.Time `json:"expires,omitzero"` // zero if unknown; the entry is then kept forever
	Revoked time.Time `json:"revoked"`
	By      string    `json:"by,omitempty"`
}

// RevokeCertificate invalidates a certificate on each member as soon as that member applies the command.
type RevokeCertificate struct {
	Serial  string    `json:"serial"`
	Name    string    `json:"name,omitempty"`
	Role    string    `json:"role,omitempty"`
	Expires time.Time `json:"expires,omitzero"`
	By      string    `json:"by,omitempty"`
	Request string    `json:"request,omitempty"`
	From    string    `json:"from,omitempty"`
}

// SerialForm normalizes a certificate's serial number to lower-case hexadecimal without separators or leading zeros. It
// returns "" if text is not a serial number.
func SerialForm(text string) string {
	text = strings.NewReplacer(":", "", " ", "").Replace(strings.ToLower(text))
	text = strings.TrimLeft(strings.TrimPrefix(text, "0x"), "0")
	if len(text) > maxCertificateText || strings.Trim(text, "0123456789abcdef") != "" {
		return ""
	}
	return text
}

// CertificateRevoked reports whether the certificate with the given serial number is revoked, or belongs to an
// enrolled server that has ended.
func (st State) CertificateRevoked(serial string) bool {
	serial = SerialForm(serial)
	_, revoked := st.RevokedCertificates.Get(serial)
	server := st.holderOf(serial)
	return revoked || server != nil && !server.Ended.IsZero()
}

func (t *transition) revokeCertificate(c *RevokeCertificate) *Refusal {
	if c.Serial == "" || c.Serial != SerialForm(c.Serial) || len(c.Name) > maxCertificateText ||
		len(c.Role) > maxCertificateText {
		return refuse(Invalid, "a certificate's serial number %.40q, name %.40q", c.Serial, c.Name)
	}
	if _, already := t.RevokedCertificates.Get(c.Serial); already {
		return nil
	}
	t.pruneCertificates()
	if t.RevokedCertificates.Len() >= maxRevokedCertificates {
		return refuse(LimitReached, "%d certificates are revoked: make a new authority instead",
			t.RevokedCertificates.Len())
	}
	revoked := &RevokedCertificate{Serial: c.Serial, Name: c.Name, Role: c.Role, Revoked: t.Time, By: c.By}
	if !c.Expires.IsZero() {
		revoked.Expires = c.Expires.UTC().Round(0)
	}
	t.RevokedCertificates = t.RevokedCertificates.With(c.Serial, revoked)
	t.endEnrollment(t.holderOf(c.Serial))
	message := "certificate " + c.Serial
	if c.Name != "" {
		message += " of " + strings.TrimSpace(c.Role+" "+c.Name)
	}
	t.addEvent(Event{Kind: "certificate", By: c.By, Request: c.Request, From: c.From, Message: message + " revoked"})
	return nil
}

// pruneCertificates drops revoked certificates that expired more than KeepDead ago. The margin allows for members whose
// clocks are behind the record's.
func (t *transition) pruneCertificates() {
	before := t.Time.Add(-KeepDead)
	var ended []string
	for serial, c := range t.RevokedCertificates.All() {
		if !c.Expires.IsZero() && c.Expires.Before(before) {
			ended = append(ended, serial)
		}
	}
	for _, serial := range ended {
		t.RevokedCertificates = t.RevokedCertificates.Without(serial)
	}
}
