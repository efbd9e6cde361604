package ec2

import (
	"context"
	"slices"
	"strconv"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/internal/server/cloud"
	"github.com/novaplan/novaplan/spec"
)

// zoneNames returns the zones that the account may use, with the default one if a host is in no other.
func (r *request) zoneNames() (names []string) {
	for _, zone := range r.Zones() {
		names = append(names, zone.Name)
	}
	if slices.ContainsFunc(r.Spec().Hosts, func(h spec.Host) bool { return h.Zone == "" }) {
		names = append(names, cloud.DefaultZone)
	}
	return slices.Compact(slices.Sorted(slices.Values(names)))
}

var zoneListing = listing{
	kind: kind{noun: "availability zone", notFound: "InvalidParameterValue", badID: "InvalidParameterValue"},
	set:  "availabilityZoneInfo", ids: "ZoneId", names: "ZoneName", filters: map[string]string{
		"zone-name": "zoneName", "zone-id": "zoneId", "state": "zoneState", "region-name": "regionName",
		"zone-type": "zoneType", "opt-in-status": "optInStatus", "group-name": "groupName",
	},
}

func (r *request) describeAvailabilityZones(ctx context.Context) (fields, error) {
	var rows []row
	for _, name := range r.zoneNames() {
		rows = append(rows, rowOf(name, name, fields{
			"zoneName", name, "zoneId", name, "zoneState", "available", "regionName", r.region, "groupName", r.region,
			"zoneType", "availability-zone", "optInStatus", "opt-in-not-required", "messageSet", []fields{},
		}))
	}
	return r.answer(ctx, zoneListing, rows)
}

var regionListing = listing{
	kind: kind{noun: "region", notFound: "InvalidParameterValue"}, set: "regionInfo", names: "RegionName",
	filters: map[string]string{
		"region-name": "regionName", "endpoint": "regionEndpoint", "opt-in-status": "optInStatus",
	},
}

// describeRegions shows the only region under the name that the client has for it.
func (r *request) describeRegions(ctx context.Context) (fields, error) {
	return r.answer(ctx, regionListing, []row{rowOf("", r.region, fields{
		"regionName", r.region, "regionEndpoint", r.exchange.BaseURL() + "/ec2/", "optInStatus", "opt-in-not-required",
	})})
}

var typeListing = listing{
	kind: kind{noun: "instance type", notFound: "InvalidInstanceType"}, set: "instanceTypeSet", names: "InstanceType",
	filters: map[string]string{
		"instance-type": "instanceType", "vcpu-info.default-vcpus": "vCpuInfo.defaultVCpus",
		"memory-info.size-in-mib": "memoryInfo.sizeInMiB", "current-generation": "currentGeneration",
		"bare-metal": "bareMetal", "free-tier-eligible": "freeTierEligible",
		"burstable-performance-supported": "burstablePerformanceSupported",
	},
}

func (r *request) describeInstanceTypes(ctx context.Context) (fields, error) {
	var rows []row
	for _, f := range r.Flavors() {
		one := rowOf("", f.Name, fields{
			"instanceType", f.Name, "vCpuInfo", fields{"defaultVCpus", f.Block.VCPUs},
			"memoryInfo", fields{"sizeInMiB", int64(f.Block.RAM)}, "currentGeneration", true, "bareMetal", false,
			"freeTierEligible", false, "burstablePerformanceSupported", false, "hibernationSupported", false,
			"instanceStorageSupported", f.Block.Ephemeral > 0, "supportedRootDeviceTypes", []string{"ebs"},
			"supportedVirtualizationTypes", []string{"hvm"}, "supportedUsageClasses", []string{"on-demand"},
		})
		one.order = f.Name + " " + f.ID
		rows = append(rows, one)
	}
	return r.answer(ctx, typeListing, rows)
}

var accountListing = listing{
	kind: kind{noun: "attribute", notFound: "InvalidParameterValue"}, set: "accountAttributeSet",
	names: "AttributeName",
}

func (r *request) describeAccountAttributes(ctx context.Context) (fields, error) {
	most := int64(state.MaxObjects)
	if quota := r.State.QuotaOf(r.Project()); quota != nil {
		if limit, ok := quota.Limits[spec.QuotaInstances]; ok {
			most = limit
		}
	}
	var rows []row
	for name, value := range map[string]string{
		"supported-platforms": "VPC", "default-vpc": r.vpc(), "max-instances": strconv.FormatInt(most, 10),
		"max-elastic-ips": "0", "vpc-max-elastic-ips": "0",
	} {
		rows = append(rows, rowOf("", name, fields{
			"attributeName", name, "attributeValueSet", []fields{{"attributeValue", value}},
		}))
	}
	return r.answer(ctx, accountListing, rows)
}
