package state

import (
	"bytes"
	"fmt"
	"testing"
	"time"
)

func TestCertificatesAreRevokedForGood(t *testing.T) {
	m := machineWithSpec(t, fleet(1, 1))
	revoke := func(serial string, expires time.Time) Command {
		return Command{
			RevokeCertificate: &RevokeCertificate{
				Serial: serial, Name: "alice", Role: "admin", Expires: expires, By: "token aa",
			},
		}
	}
	m.must(revoke("3f9a", m.now.Add(time.Hour)))
	m.must(revoke("77", time.Time{}))
	events := m.st.LastEvent
	m.must(revoke("3f9a", m.now.Add(time.Hour)))
	if m.st.LastEvent != events || m.st.RevokedCertificates.Len() != 2 {
		t.Error("what is revoked is revoked once")
	}
	for serial, want := range map[string]bool{
		"3f9a": true, "3F:9A": true, "0x3f9a": true, "003f9a": true, "3f9": false, "": false, "alice": false,
	} {
		if got := m.st.CertificateRevoked(serial); got != want {
			t.Errorf("%q: %v, want %v", serial, got, want)
		}
	}
	for _, serial := range []string{"", "3F9A", "alice", "3f 9a"} {
		m.mustRefuse(Invalid, revoke(serial, time.Time{}))
	}
	var snapshot bytes.Buffer
	if err := Snapshot(m.st, &snapshot); err != nil {
		t.Fatal(err)
	}
	if st, err := Restored(&snapshot); err != nil || !st.CertificateRevoked("3f9a") {
		t.Errorf("after a snapshot: %v", err)
	}
	m.now = m.now.Add(time.Hour + KeepDead + time.Second)
	m.must(revoke("88", time.Time{}))
	if m.st.CertificateRevoked("3f9a") || !m.st.CertificateRevoked("77") || !m.st.CertificateRevoked("88") {
		t.Error("those that have ended are forgotten, and no others")
	}
}

func TestRevokedCertificatesAreBounded(t *testing.T) {
	m := machineWithSpec(t, fleet(1, 1))
	for i := range maxRevokedCertificates {
		m.st.RevokedCertificates = m.st.RevokedCertificates.With(fmt.Sprintf("%x", i+16), &RevokedCertificate{})
	}
	m.mustRefuse(LimitReached, Command{RevokeCertificate: &RevokeCertificate{Serial: "1"}})
}
