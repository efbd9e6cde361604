//go:build linux

package labtest

// StopLibvirtd ends the host's libvirtd as a restart of the service would; its guests go on.
func (l *Lab) StopLibvirtd(host string) { l.t.Helper(); l.mustDo("stop-host", host) }

// CrashLibvirtd kills the host's libvirtd with SIGKILL; its guests go on.
func (l *Lab) CrashLibvirtd(host string) { l.t.Helper(); l.mustDo("stop-host", host, "-9") }

// StartLibvirtd starts the host's libvirtd and waits until it answers. After KillHost this boots the host, with its
// link up and its guests off.
func (l *Lab) StartLibvirtd(host string) { l.t.Helper(); l.mustDo("start-host", host) }

// PauseLibvirtd makes the host's libvirtd hang (SIGSTOP): it takes connections and answers nothing.
func (l *Lab) PauseLibvirtd(host string) { l.t.Helper(); l.mustDo("pause-libvirtd", host) }

// ResumeLibvirtd resumes a paused libvirtd, which then executes the requests that it received meanwhile.
func (l *Lab) ResumeLibvirtd(host string) { l.t.Helper(); l.mustDo("resume-libvirtd", host) }

// KillHost simulates a power failure: libvirtd and the guests are killed, the link goes down, and /run is lost.
func (l *Lab) KillHost(host string) { l.t.Helper(); l.mustDo("kill-host", host) }

// Cut disconnects the host and its guests from the network. They keep running.
func (l *Lab) Cut(host string) { l.t.Helper(); l.mustDo("cut", host) }

// Join undoes Cut.
func (l *Lab) Join(host string) { l.t.Helper(); l.mustDo("join", host) }

// CutMigrationNet disconnects the host from the migration network only.
func (l *Lab) CutMigrationNet(host string) { l.t.Helper(); l.mustDo("cut", host, "-migration-net") }

// JoinMigrationNet undoes CutMigrationNet.
func (l *Lab) JoinMigrationNet(host string) { l.t.Helper(); l.mustDo("join", host, "-migration-net") }

// Stale imitates the restart of a modular daemon on a host with the trait proxy. The driver is storage or secret.
// Connections that are open now fail all further calls to that driver; new connections work.
func (l *Lab) Stale(host, driver string) { l.t.Helper(); l.mustDo("stale", host, driver) }

// Heal undoes every fault, so that all hosts are connected and their libvirtds answer. Guests and storage are left as
// they are.
func (l *Lab) Heal() {
	l.t.Helper()
	for _, h := range l.Hosts {
		l.mustDo("join", h.Name)
		// An error means that no libvirtd is running, which start-host fixes.
		_, _ = l.Do(l.t.Context(), "resume-libvirtd", h.Name)
		l.mustDo("start-host", h.Name)
	}
}

// Virsh runs virsh over a host's socket and returns its output. A failure ends the test.
func (l *Lab) Virsh(host string, args ...string) string {
	l.t.Helper()
	out, err := l.TryVirsh(host, args...)
	if err != nil {
		l.t.Fatal(err)
	}
	return out
}

// TryVirsh is like Virsh, but returns the error instead of ending the test.
func (l *Lab) TryVirsh(host string, args ...string) (string, error) {
	return l.Do(l.t.Context(), "virsh", append([]string{host, "-q"}, args...)...)
}
