{
  networking = {
    useDHCP = false;
    bonds.bond0 = {
      interfaces = [
        "eth0"
        "eth1"
      ];
      driverOptions.mode = "802.3ad";
    };
    vlans = {
      vlan100 = {
        id = 100;
        interface = "bond0";
      };
      vlan200 = {
        id = 200;
        interface = "bond0";
      };
    };
    interfaces.vlan100.ipv4.addresses = [
      {
        address = "10.0.200.10";
        prefixLength = 24;
      }
    ];
    interfaces.vlan200.ipv4.addresses = [
      {
        address = "192.168.1.10";
        prefixLength = 24;
      }
    ];
    defaultGateway = "192.168.1.1";
  };
  cozystack.node.ip = "192.168.1.10";
}
