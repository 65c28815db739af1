{
  name = "prod";
  vip = "10.80.0.100";
  controlPlane = [
    {
      name = "cp1";
      ip = "10.80.0.11";
    }
  ];
  workers = [
    {
      name = "w1";
      ip = "10.80.0.12";
    }
  ];
}
