package compute

import (
	"maps"
	"slices"

	"github.com/novaplan/novaplan/internal/server/cloud"
	"github.com/novaplan/novaplan/internal/server/cloud/openstack/rest"
)

// extensions are the names of the supported extensions by alias, for clients from before microversions.
var extensions = map[string]string{
	"OS-DCF": "DiskConfig", "OS-EXT-AZ": "ExtendedAvailabilityZone", "OS-EXT-IPS": "ExtendedIps",
	"OS-EXT-IPS-MAC": "ExtendedIpsMac", "OS-EXT-SRV-ATTR": "ExtendedServerAttributes", "OS-EXT-STS": "ExtendedStatus",
	"OS-FLV-EXT-DATA": "FlavorExtraData", "OS-SCH-HNT": "SchedulerHints", "OS-SRV-USG": "ServerUsage",
	"os-access-ips": "AccessIPs", "os-aggregates": "Aggregates", "os-attach-interfaces": "AttachInterfaces",
	"os-availability-zone": "AvailabilityZone", "os-block-device-mapping-v2-boot": "BlockDeviceMappingV2Boot",
	"os-config-drive": "ConfigDrive", "os-console-output": "ConsoleOutput", "os-consoles": "Consoles",
	"os-create-backup": "CreateBackup", "os-deferred-delete": "DeferredDelete", "os-evacuate": "Evacuate",
	"os-extended-volumes": "ExtendedVolumes", "os-flavor-access": "FlavorAccess",
	"os-flavor-extra-specs": "FlavorExtraSpecs", "os-flavor-manage": "FlavorManage", "os-hosts": "Hosts",
	"os-hypervisors": "Hypervisors", "os-instance-actions": "InstanceActions", "os-keypairs": "Keypairs",
	"os-lock-server": "LockServer", "os-migrate-server": "MigrateServer", "os-migrations": "Migrations",
	"os-multiple-create": "MultipleCreate", "os-networks": "Networks", "os-pause-server": "PauseServer",
	"os-quota-class-sets": "QuotaClasses", "os-quota-sets": "Quotas", "os-rescue": "Rescue",
	"os-security-groups": "SecurityGroups", "os-server-diagnostics": "ServerDiagnostics",
	"os-server-groups": "ServerGroups", "os-server-start-stop": "ServerStartStop", "os-services": "Services",
	"os-shelve": "Shelve", "os-simple-tenant-usage": "SimpleTenantUsage", "os-suspend-server": "SuspendServer",
	"os-tenant-networks": "OSTenantNetworks", "os-used-limits": "UsedLimits", "os-user-data": "UserData",
	"os-volumes": "Volumes",
}

func addExtensionRoutes(s *rest.Service) {
	s.Handle("GET /v2.1/extensions", func(r *rest.Request) error {
		return r.OK(rest.Object{"extensions": rest.Map(slices.Sorted(maps.Keys(extensions)), showExtension)})
	})
	s.Handle("GET /v2.1/extensions/{alias}", func(r *rest.Request) error {
		alias := r.PathValue("alias")
		if extensions[alias] == "" {
			return cloud.Missing("Extension", alias)
		}
		return r.OK(rest.Object{"extension": showExtension(alias)})
	})
}

func showExtension(alias string) rest.Object {
	return rest.Object{
		"alias": alias, "name": extensions[alias], "description": "", "links": []any{},
		"updated": "2014-12-03T00:00:00Z", "namespace": "http://docs.openstack.org/compute/ext/fake_xml",
	}
}
