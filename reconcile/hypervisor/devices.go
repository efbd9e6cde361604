package hypervisor

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/novaplan/novaplan/internal/advise"
	"github.com/novaplan/novaplan/spec"
)

// DeviceChecker is implemented by hosts that have real devices. Its answers may be as old as WithMaxAge allows.
type DeviceChecker interface {
	// CheckDevice returns what keeps the host from giving a guest a device. It is zero if nothing is known to.
	CheckDevice(ctx context.Context, d spec.Device) (DeviceProblem, error)
}

// DeviceProblem is the reason why a host can't give a guest a device.
type DeviceProblem struct {
	Why, Cure string // a clause and a sentence
	IsMissing bool
}

// MissingDevice returns the problem of a host that lacks a device.
func MissingDevice(d spec.Device) DeviceProblem {
	return DeviceProblem{Why: "the host lacks " + d.String(), IsMissing: true}
}

// DeviceFit is what a driver has found out about the host's side of Definition.Devices.
type DeviceFit struct {
	USB USBDevices
	// ByMounts is set if only the host's mounts can keep a guest from writing to a folder.
	ByMounts bool
}

// USBDevice is a device that is plugged into a host.
type USBDevice struct {
	ID, Port    string // as in spec.Device
	Bus, Number int    // The number changes whenever the device is plugged in.
}

// USBDevices are those of one host.
type USBDevices []USBDevice

// Matching returns the devices that a block stands for.
func (all USBDevices) Matching(d spec.Device) USBDevices {
	return slices.DeleteFunc(slices.Clone(all), func(u USBDevice) bool {
		return u.ID != d.USB || d.Port != "" && u.Port != d.Port
	})
}

// Check returns a problem unless a block stands for exactly one device. With several, libvirt starts no guest.
func (all USBDevices) Check(d spec.Device) (problem DeviceProblem) {
	var choices []string
	for _, u := range all.Matching(spec.Device{USB: d.USB}) {
		choices = append(choices, fmt.Sprintf("port = %q", u.Port))
	}
	slices.Sort(choices)
	switch count := len(all.Matching(d)); {
	case count == 1:
		return problem
	case count == 0:
		problem = MissingDevice(d)
	default:
		problem.Why = fmt.Sprintf("the host has %d USB devices with the ID %s", count, d.USB)
	}
	if len(choices) > 0 {
		problem.Cure = "Write " + strings.Join(choices, " or ") + " in the device block."
	}
	return problem
}

// CheckReadOnly returns a problem unless a folder and all below it are mounted read-only.
func (all Mounts) CheckReadOnly(folder string) DeviceProblem {
	for _, m := range all.Reaching(folder) {
		if !slices.Contains(m.Options, "ro") {
			return DeviceProblem{
				Why: fmt.Sprintf("libvirt before 11.0 can't make %s read-only, and %s is mounted writable",
					folder, m.Path),
				Cure: fmt.Sprintf("Run `mount --mkdir -o bind,ro %s %s` on the host, put that mount into /etc/fstab, and "+
					"name the new folder in the device block.", advise.Quote(folder), advise.Quote(folder+"-ro")),
			}
		}
	}
	return DeviceProblem{}
}
