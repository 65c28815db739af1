# Revisions of nixpkgs with Kubernetes packages that the current nixpkgs may lack, by minor release and distribution. All revisions
# are from the unstable channels, so binary caches have the packages. nixpkgs contains one Kubernetes release, and keeps the last
# few k3s releases for a while. Each entry is the revision with the highest known patch release.
let
  nixpkgs = revision: hash: "github:NixOS/nixpkgs/${revision}?narHash=${hash}";
  # Each revision is named after the version of its `kubernetes` package.
  v1_28_4 = nixpkgs "160b762eda6d139ac10ae081f8f78d640dd523eb" "sha256-AqgkGHRrI6h/8FWuVbnkfFmXr4Bqsr4fV23aISqj/xg%3D";
  v1_29_4 = nixpkgs "92d295f588631b0db2da509f381b4fb1e74173c5" "sha256-NQpYhgoy0M89g9whRixSwsHb8RFIbwlxeYiVSDwSXJg%3D";
  v1_30_2 = nixpkgs "0cb2fd7c59fed0cd82ef858cbcbdb552b9a33465" "sha256-iNYh7Kb0D%2BMQ8IHM4%2B8bT1bUS5RNW6gVSDe2yTO1aAk%3D";
  v1_31_2 = nixpkgs "226216574ada4c3ecefcbbec41f39ce4655f78ef" "sha256-NskLIz0ue4Uqbza%2B1%2B8UGHuPVr8DrUiLfZu5VS4VQxw%3D";
  v1_32_3 = nixpkgs "ebe4301cbd8f81c4f8d3244b3632338bbeb6d49c" "sha256-5RJTdUHDmj12Qsv7XOhuospjAjATNiTMElplWnJE9Hs%3D";
  v1_33_4 = nixpkgs "f4b140d5b253f5e2a1ff4e5506edbf8267724bde" "sha256-rqoqF0LEi%2B6ZT59tr%2BhTQlxVwrzQsET01U4uUdmqRtM%3D";
  v1_34_3 = nixpkgs "e8d16d2186d6ed9f047eb30948e97e7e01886d10" "sha256-1wbl0y7U8TvSHxDWME7o92bIspfuhjVaTOs27r54uc4%3D";
  v1_35_3 = nixpkgs "fdc7b8f7b30fdbedec91b71ed82f36e1637483ed" "sha256-a%2B%2BtZ1RQsDb1I0NHrFwdGuRlR5TORvCEUksM459wKUA%3D";
  v1_36_3 = nixpkgs "a5cbcfe954791221bfffe2307f7d1a1bf61a871e" "sha256-z7D96eESRM4CPV/XtwpwFn8IDdfLAmxz6lVWrGYXvR4%3D";
  v1_37_0 = nixpkgs "00455b0a3690d3f5dc61e9aef4277dc86235b73f" "sha256-kK3t7gwoz4Nx8RF46cs1Xz/skKNcK7y3KYP%2BgGqX6W8%3D";
in
{
  "1.28" = {
    kubeadm = v1_28_4;
    k3s = v1_31_2;
  };
  "1.29" = {
    kubeadm = v1_29_4;
    k3s = v1_31_2;
  };
  "1.30" = {
    kubeadm = v1_30_2;
    k3s = v1_32_3;
  };
  "1.31" = {
    kubeadm = v1_31_2;
    k3s = v1_33_4;
  };
  "1.32" = {
    kubeadm = v1_32_3;
    k3s = v1_34_3;
  };
  "1.33" = {
    kubeadm = v1_33_4;
    k3s = v1_35_3;
  };
  "1.34" = {
    kubeadm = v1_34_3;
    k3s = v1_36_3;
  };
  "1.35" = {
    kubeadm = v1_35_3;
    k3s = v1_36_3;
  };
  "1.36" = {
    kubeadm = v1_36_3;
    k3s = v1_37_0;
  };
  "1.37".kubeadm = v1_37_0;
}
