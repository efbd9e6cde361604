host "a" { uri = "sim://a" }
network "lan" {
  bridge = "br0"
  cidr   = "10.0.0.0/24"
}
flavor "s" {
  vcpus = 1
  ram   = "1GiB"
  disk  = "1GiB"
}
image "os" { source = "https://images.invalid/os.qcow2" }
image "vmware" {
  source     = "https://images.invalid/vmware.qcow2"
  properties = { hw_firmware_type = "UEFI", hw_disk_bus = "scsi", hw_scsi_model = "vmpvscsi" }
}
volume "system" {
  image = image.vmware
  size  = 1
}
volume "v" {
  count = 8
  size  = 1
}

instance "unbootable" {
  flavor = flavor.s
  attach {
    volume = volume.system
    boot   = true
  }
}

instance "untold" {
  flavor    = flavor.s
  image     = image.os
  user_data = "#cloud-config\n"
  metadata  = { role = "erp" }
  config_drive {
    type   = "none"
    format = "vfat"
  }
  nic { network = network.lan }
}

instance "no_uuid" {
  flavor      = flavor.s
  image       = image.os
  smbios_uuid = "56 4d 1a 2b"
}

instance "empty_uuid" {
  flavor      = flavor.s
  image       = image.os
  smbios_uuid = "00000000-0000-0000-0000-000000000000"
}

instance "slots" {
  flavor = flavor.s
  image  = image.os
  nic {
    network = network.lan
    slot    = 192
    model   = "usb-net"
  }
  nic {
    network = network.lan
    slot    = 192
  }
}

instance "older_pc" {
  flavor     = flavor.s
  image      = image.os
  properties = { hw_machine_type = "pc" }
  nic {
    network = network.lan
    slot    = 32
  }
  dynamic "attach" {
    for_each = range(4)
    content {
      volume   = volume.v[attach.value]
      disk_bus = "ide"
    }
  }
}

instance "no_ide" {
  flavor = flavor.s
  image  = image.os
  attach {
    volume   = volume.v[4]
    disk_bus = "ide"
  }
}

instance "buses" {
  flavor = flavor.s
  attach {
    volume   = volume.v[5]
    boot     = true
    disk_bus = "sata"
  }
  attach {
    volume    = volume.v[6]
    read_only = true
    disk_bus  = "sata"
  }
}

instance "adopted" {
  flavor      = flavor.s
  smbios_uuid = "564d1a2b-0102-0304-0506-0708090a0b0c"
  adopt { uuid = "11111111-0102-0304-0506-0708090a0b0c" }
}

instance "unfiltered" {
  flavor = flavor.s
  image  = image.os
  config_drive { type = "none" }
  nic {
    network       = network.lan
    port_security = false
  }
}
