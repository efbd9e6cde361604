package domainxml

import (
	"encoding/xml"

	"github.com/novaplan/novaplan/reconcile/hypervisor"
)

// empty is an element whose presence alone carries its meaning. It and the structs below are the schema from which new
// domains are marshalled.

type empty struct{}

type domain struct {
	XMLName    xml.Name   `xml:"domain"`
	Type       string     `xml:"type,attr"`
	Name       string     `xml:"name"`
	UUID       string     `xml:"uuid"`
	Metadata   *metadata  `xml:"metadata"`
	MaxMemory  *maxMemory `xml:"maxMemory"`
	Memory     quantity   `xml:"memory"`
	VCPU       vcpu       `xml:"vcpu"`
	CPUTune    *cpuLimits `xml:"cputune"`
	FWCfg      *fwCfg     `xml:"sysinfo"`
	OS         osBoot     `xml:"os"`
	Features   features   `xml:"features"`
	CPU        *rawXML    `xml:"cpu"`
	Clock      clock      `xml:"clock"`
	OnPoweroff string     `xml:"on_poweroff"`
	OnReboot   string     `xml:"on_reboot"`
	OnCrash    string     `xml:"on_crash"`
	Devices    devices    `xml:"devices"`
	ForQEMU    *rawXML    `xml:"qemu:commandline"`
}

type metadata struct {
	XML string `xml:",innerxml"`
}

// rawXML is an element whose attributes and content are copied verbatim.
type rawXML struct {
	Attrs []xml.Attr `xml:",any,attr"`
	Inner string     `xml:",innerxml"`
}

type quantity struct {
	Unit  string `xml:"unit,attr"`
	Value int64  `xml:",chardata"`
}

type vcpu struct {
	Placement string `xml:"placement,attr"`
	Current   int    `xml:"current,attr,omitempty"`
	Count     int    `xml:",chardata"`
}

// maxMemory is the memory limit of a domain and the number of its DIMM slots.
type maxMemory struct {
	Slots int    `xml:"slots,attr"`
	Unit  string `xml:"unit,attr"`
	Value int64  `xml:",chardata"`
}

type osBoot struct {
	Firmware string            `xml:"firmware,attr,omitempty"`
	Type     osType            `xml:"type"`
	Features *firmwareFeatures `xml:"firmware"`
	Loader   *loader           `xml:"loader"`
	NVRAM    *nvram            `xml:"nvram"`
	Menu     *bootMenu         `xml:"bootmenu"`
}

type loader struct {
	ReadOnly string `xml:"readonly,attr,omitempty"`
	Secure   string `xml:"secure,attr,omitempty"`
	Type     string `xml:"type,attr,omitempty"`
	Path     string `xml:",chardata"`
}

type nvram struct {
	Template string `xml:"template,attr"`
}

type firmwareFeatures struct {
	Features []firmwareFeature `xml:"feature"`
}

type firmwareFeature struct {
	Enabled string `xml:"enabled,attr"`
	Name    string `xml:"name,attr"`
}

type bootMenu struct {
	Enable string `xml:"enable,attr"`
}

type osType struct {
	Arch    string `xml:"arch,attr,omitempty"`
	Machine string `xml:"machine,attr,omitempty"`
	Kind    string `xml:",chardata"`
}

type features struct {
	ACPI   *empty  `xml:"acpi"`
	APIC   *empty  `xml:"apic"`
	HyperV *hyperV `xml:"hyperv"`
}

// hyperV lists the Hyper-V enlightenments for a Windows guest, one element each.
type hyperV struct {
	Features []hyperVFeature
}

type hyperVFeature struct {
	XMLName xml.Name
	State   string `xml:"state,attr"`
	Retries int    `xml:"retries,attr,omitempty"`
}

type clock struct {
	Offset string  `xml:"offset,attr"`
	Timers []timer `xml:"timer"`
}

type timer struct {
	Name       string `xml:"name,attr"`
	TickPolicy string `xml:"tickpolicy,attr,omitempty"`
	Present    string `xml:"present,attr,omitempty"`
}

type devices struct {
	Disks       []disk       `xml:"disk"`
	Interfaces  []netIface   `xml:"interface"`
	Serial      serial       `xml:"serial"`
	Console     console      `xml:"console"`
	Channels    []channel    `xml:"channel"`
	Inputs      []input      `xml:"input"`
	Graphics    []graphics   `xml:"graphics"`
	Video       video        `xml:"video"`
	Balloon     balloon      `xml:"memballoon"`
	RNG         rng          `xml:"rng"`
	Controllers []controller `xml:"controller"`
	TPM         *tpm         `xml:"tpm"`
	Watchdog    *watchdog    `xml:"watchdog"`
	Panic       *panicDevice `xml:"panic"`
}

// panicDevice is the device through which a guest's kernel reports a panic.
type panicDevice struct {
	Model string `xml:"model,attr"`
}

type watchdog struct {
	Model  string `xml:"model,attr"`
	Action string `xml:"action,attr"`
}

type disk struct {
	Type     string     `xml:"type,attr"`
	Device   string     `xml:"device,attr"`
	Driver   diskDriver `xml:"driver"`
	Source   Source     `xml:"source"`
	Target   diskTarget `xml:"target"`
	IOTune   *ioTune    `xml:"iotune"`
	ReadOnly *empty     `xml:"readonly"`
	Serial   string     `xml:"serial,omitempty"`
	Boot     *bootOrder `xml:"boot"`
	Alias    *alias     `xml:"alias"`
}

// ioTune has the fields of hypervisor.IOLimits.
type ioTune struct {
	TotalBytes int64 `xml:"total_bytes_sec,omitempty"`
	ReadBytes  int64 `xml:"read_bytes_sec,omitempty"`
	WriteBytes int64 `xml:"write_bytes_sec,omitempty"`
	TotalIOPS  int64 `xml:"total_iops_sec,omitempty"`
	ReadIOPS   int64 `xml:"read_iops_sec,omitempty"`
	WriteIOPS  int64 `xml:"write_iops_sec,omitempty"`
}

type alias struct {
	Name string `xml:"name,attr"`
}

type diskDriver struct {
	Name    string `xml:"name,attr"`
	Type    string `xml:"type,attr"`
	Cache   string `xml:"cache,attr,omitempty"`
	Discard string `xml:"discard,attr,omitempty"`

	DetectZeroes string `xml:"detect_zeroes,attr,omitempty"`
	ErrorPolicy  string `xml:"error_policy,attr,omitempty"`
}

type diskTarget struct {
	Dev string `xml:"dev,attr"`
	Bus string `xml:"bus,attr"`
}

type bootOrder struct {
	Order int `xml:"order,attr"`
}

type netIface struct {
	Type   string      `xml:"type,attr"`
	Trust  string      `xml:"trustGuestRxFilters,attr,omitempty"`
	MAC    address     `xml:"mac"`
	Source ifaceSource `xml:"source"`
	VLAN   *vlan       `xml:"vlan"`
	Port   *typed      `xml:"virtualport"`
	Model  typed       `xml:"model"`
	Driver *ifaceQueue `xml:"driver"`
	MTU    *mtu        `xml:"mtu"`
	Limits *bandwidth  `xml:"bandwidth"`
	Filter *filterRef  `xml:"filterref"`
	Link   *linkState  `xml:"link"`
	Boot   *bootOrder  `xml:"boot"`
}

type linkState struct {
	State hypervisor.LinkState `xml:"state,attr"`
}

type vlan struct {
	Tag vlanTag `xml:"tag"`
}

type vlanTag struct {
	ID int `xml:"id,attr"`
}

type filterRef struct {
	Filter string `xml:"filter,attr"`
}

type ifaceQueue struct {
	Queues int `xml:"queues,attr"`
}

type address struct {
	Address string `xml:"address,attr"`
}

type ifaceSource struct {
	Bridge  string `xml:"bridge,attr,omitempty"`
	Network string `xml:"network,attr,omitempty"`
	Dev     string `xml:"dev,attr,omitempty"`
	Mode    string `xml:"mode,attr,omitempty"`

	Address *sourceAddress `xml:"address"` // of an interface of type hostdev
}

type typed struct {
	Type string `xml:"type,attr"`
}

type mtu struct {
	Size int `xml:"size,attr"`
}

type serial struct {
	Type   string     `xml:"type,attr"`
	Log    *serialLog `xml:"log"`
	Target port       `xml:"target"`
}

type serialLog struct {
	File   string `xml:"file,attr"`
	Append string `xml:"append,attr"`
}

type port struct {
	Port int `xml:"port,attr"`
}

type console struct {
	Type   string        `xml:"type,attr"`
	Target consoleTarget `xml:"target"`
}

type consoleTarget struct {
	Type string `xml:"type,attr"`
	Port int    `xml:"port,attr"`
}

type channel struct {
	Type   string        `xml:"type,attr"`
	Target channelTarget `xml:"target"`
}

type channelTarget struct {
	Type string `xml:"type,attr"`
	Name string `xml:"name,attr"`
}

type input struct {
	Type string `xml:"type,attr"`
	Bus  string `xml:"bus,attr"`
}

type graphics struct {
	Type     string         `xml:"type,attr"`
	AutoPort string         `xml:"autoport,attr"`
	Listen   graphicsListen `xml:"listen"`
}

type graphicsListen struct {
	Type    string `xml:"type,attr"`
	Address string `xml:"address,attr"`
}

type video struct {
	Model typed `xml:"model"`
}

type balloon struct {
	Model string       `xml:"model,attr"`
	Stats balloonStats `xml:"stats"`
}

type balloonStats struct {
	Period int `xml:"period,attr"`
}

type rng struct {
	Model   string     `xml:"model,attr"`
	Backend rngBackend `xml:"backend"`
}

type rngBackend struct {
	Model string `xml:"model,attr"`
	File  string `xml:",chardata"`
}

type controller struct {
	Type  string `xml:"type,attr"`
	Index string `xml:"index,attr,omitempty"`
	Model string `xml:"model,attr"`
}
