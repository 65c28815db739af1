//! Problems in documents: each file in `tests/problems/` contains a document and the expected messages.
//!
//! `NIX8S_UPDATE=1` writes the current messages into the files, to be reviewed like any other change.

#![expect(clippy::disallowed_methods, reason = "tests read their cases from files")]

use std::collections::BTreeSet;
use std::path::PathBuf;

use nix8s_core::config::input::DocumentPart;
use nix8s_core::config::input::Source;
use nix8s_core::config::input::load;
use nix8s_core::value::syntax::Diagnostic;
use nix8s_core::value::syntax::Severity;

const MARK: &str = "---- says\n";

fn directory() -> PathBuf {
    PathBuf::from(env!("CARGO_MANIFEST_DIR")).join("tests/problems")
}

fn diagnosed(document: &str) -> (String, Vec<Diagnostic>) {
    let bytes = document.as_bytes().to_vec();
    let loaded = load(&[Source { name: "nix8s.yaml".to_owned(), at: DocumentPart::Document, bytes }]);
    let has_errors = loaded.diagnostics.iter().any(|d| d.severity == Severity::Error);
    assert_eq!(loaded.fleet.is_none(), has_errors, "there is a fleet exactly when there is no error");
    let line = |d: &Diagnostic| {
        let place = d.place.as_ref().map_or_else(|| "-".to_owned(), |p| format!("{}:{}", p.line, p.column));
        let severity = if d.severity == Severity::Error { "error" } else { "warning" };
        let help = d.help.as_ref().map_or(String::new(), |help| format!("\n  help: {help}"));
        let path = if d.path.is_empty() { "the document" } else { &d.path };
        format!("{place} {severity} {} {path}\n  {}{help}\n", d.code, d.message)
    };
    (loaded.diagnostics.iter().map(line).collect(), loaded.diagnostics)
}

fn check(name: &str) {
    let path = directory().join(format!("{name}.txt"));
    let text = std::fs::read_to_string(&path).unwrap_or_else(|error| panic!("{}: {error}", path.display()));
    let (document, wanted) = text.split_once(MARK).expect("a case holds a document and its messages");
    let (diagnostics, _) = diagnosed(document);
    if std::env::var_os("NIX8S_UPDATE").is_some() {
        std::fs::write(&path, format!("{document}{MARK}{diagnostics}")).expect("the case can be written");
    } else {
        assert_eq!(diagnostics, wanted, "{}", path.display());
    }
}

macro_rules! cases {
    ($($name:ident)*) => {
        $(#[test] fn $name() { check(stringify!($name)); })*
        const CASES: &[&str] = &[$(stringify!($name)),*];
    };
}

cases! {
    cloud_servers_that_cannot_work_are_a_warning
    bridges_vlans_and_vpns_are_checked
    public_addresses_lead_to_one_machine
    own_flake_ignores_users_and_layout
    registries_proxies_and_oidc_are_checked
    wrong_flags_of_kubeadm_and_k0s_are_found
    wrong_flags_of_k3s_are_found
    acknowledged_warnings_are_left_out
    a_registry_has_any_number_of_mirrors
    a_partition_or_a_tiny_disk_is_no_system_disk
    a_local_chart_has_no_version
    a_misspelt_acknowledged_path_is_a_warning
    errors_cannot_be_acknowledged
    machines_under_nodes_get_the_corrected_configuration
    a_disk_rule_with_impossible_sizes_is_refused
    add_ons_fit_the_cluster
    secrets_are_only_where_they_stay_secret
    an_invalid_value_causes_one_message
    linstor_has_what_it_needs
    what_connects_pods_fits_the_cluster
    common_mistakes_are_answered_with_what_to_write
    a_dash_among_keys_is_named
    a_missing_address_is_reported_once
    a_cluster_without_provisioner_is_checked_too
    a_vip_needs_a_network_of_lima_that_this_computer_reaches
    a_cluster_of_both_versions_of_ip
    a_pod_network_that_is_open_to_the_internet_is_a_warning
    kube_vip_on_another_card_than_the_clusters_is_a_warning
    a_cluster_that_runs_no_pods_is_a_warning
    versions_that_are_not_offered_are_reported
    a_cluster_without_version_is_a_warning
    a_comment_of_another_language_is_named
    a_string_with_two_slashes_is_not_blamed_for_a_later_error
    a_fence_of_markdown_at_the_end_is_named
    a_fence_of_markdown_is_named
    a_first_server_that_is_no_control_plane_is_refused
    a_first_server_that_is_no_member_is_refused
    a_key_with_a_space_too_many_after_a_plain_value_is_named
    a_key_with_dots_is_shown_nested
    a_line_with_one_space_too_few_is_named
    a_line_with_one_space_too_many_is_named
    a_mac_address_on_a_shared_template_is_a_warning
    a_mac_address_on_a_template_of_several_machines_for_network_boot_is_refused
    a_mac_address_set_on_two_members_is_refused
    a_mistyped_key_brings_no_further_errors
    a_mode_of_high_availability_without_vip_is_refused
    a_no_break_space_after_a_colon_is_named
    a_no_break_space_after_a_value_is_named
    a_no_break_space_in_an_indentation_is_named
    a_tab_after_spaces_is_named
    a_tab_in_a_line_is_named
    a_test_that_a_restart_would_undo_is_refused
    a_vip_that_is_a_machines_address_is_refused
    addresses_inside_the_dhcp_range_are_a_warning
    addresses_that_cannot_work_are_refused
    addresses_that_mean_no_machine_are_refused
    addresses_of_two_clusters_are_refused
    addresses_in_another_order_than_networks_are_refused
    a_machine_that_is_reached_at_an_address_that_it_loses_is_a_warning
    a_vip_that_cannot_be_one_is_refused
    places_where_kubeadm_keeps_nothing_are_refused
    static_addresses_without_a_way_out_are_a_warning
    all_problems_are_reported_at_once
    an_address_inside_the_pod_or_service_network_is_refused
    an_entry_with_one_space_too_few_is_named
    an_entry_with_one_space_too_many_is_named
    an_even_number_of_voters_is_a_warning
    an_installer_that_is_never_booted_is_refused
    brackets_that_stay_open_are_refused
    hostile_names_are_refused_and_shown_on_one_line
    commands_are_lists_of_arguments
    reconcilers_that_wait_for_unknown_ones_are_refused
    scripts_that_wait_for_a_later_phase_are_refused
    scripts_that_wait_for_each_other_are_refused
    scripts_that_wait_for_unknown_ones_are_refused
    scripts_without_a_phase_are_those_of_the_last
    mount_options_that_linux_dropped_are_refused
    swap_where_the_distribution_refuses_it_is_refused
    addresses_that_are_none_are_refused
    haproxy_on_the_port_of_the_api_server_is_refused
    discovery_and_terraform_are_checked
    durations_without_unit_get_the_one_that_fits
    flags_that_nix8s_sets_are_refused
    install_together_with_disko_is_refused
    kernel_disk_names_on_machines_with_several_disks_are_a_warning
    keys_on_another_level_get_a_hint_where_they_belong
    duplicate_keys_are_refused
    kinds_of_values_are_checked
    layouts_that_lack_something_are_refused
    approval_to_erase_by_policy_alone_is_a_warning
    machines_without_provisioner_are_refused
    machines_without_role_address_disk_or_provisioner_are_refused
    merge_keys_of_yaml_1_1_are_explained
    lines_of_files_are_not_taken_for_public_keys
    misplaced_machines_get_a_hint_where_they_belong
    settings_among_names_get_a_hint_where_they_belong
    names_that_are_no_dns_labels_are_refused
    network_boot_without_mac_address_is_refused
    numbers_in_quotes_are_numbers
    options_of_nixos_with_dots_are_refused
    networks_that_are_too_small_or_too_large_are_refused
    snapshots_of_two_clusters_in_one_directory_are_refused
    addresses_that_metallb_would_give_away_are_a_warning
    what_nix8s_cannot_set_up_is_refused
    overlapping_networks_are_refused
    phases_of_nix8s_keep_their_sequence
    phases_of_nixos_anywhere_fit_each_other
    phases_of_nixos_anywhere_make_a_machine
    scripts_name_phases_and_members_that_exist
    scripts_of_all_clusters_name_machines_of_any
    scripts_of_members_have_names_of_their_own
    scripts_that_run_nothing_are_refused
    secrets_in_the_document_are_a_warning_that_does_not_print_them
    settings_in_two_spellings_are_a_warning
    features_that_stay_off_are_a_warning
    links_that_cannot_be_are_refused
    logins_that_lock_nix8s_out_are_refused
    layouts_that_cannot_be_made_are_refused
    settings_that_a_distribution_cannot_have_are_refused
    settings_of_scripts_without_effect_are_reported
    settings_without_effect_are_a_warning
    components_that_k3s_does_not_bring_are_a_warning
    several_control_planes_without_vip_are_a_warning
    several_documents_are_refused
    shares_are_percentages
    sizes_and_ranges_of_machines_are_checked
    spaces_around_a_key_are_named
    tabs_as_indentation_are_explained
    tags_of_other_programs_are_refused
    templates_that_extend_each_other_are_refused
    the_join_network_of_cozystack_overlaps_with_nothing
    platforms_that_cannot_come_up_are_reported
    two_machines_of_different_clusters_with_one_name_are_refused
    two_machines_with_one_address_are_refused
    two_machines_with_one_name_are_refused
    two_members_that_are_reached_at_one_place_are_refused
    typographic_quotes_are_named
    unknown_templates_name_the_nearest_one
    objects_are_always_merged_by_the_api_server
    services_get_their_addresses_of_one
    unknown_words_name_the_nearest_one
    values_out_of_range_are_refused
    versions_in_another_distributions_spelling_are_refused
    what_runs_on_top_is_checked
    what_should_be_a_map_is_shown_as_one
    words_of_other_tools_are_translated
    workers_without_control_plane_are_refused
    the_first_server_has_one_meaning_wherever_it_is_set
    what_k0s_cannot_have_is_refused
    settings_that_nothing_reads_are_refused
    a_cluster_of_machines_outside_kubernetes_is_in_order
    a_cluster_without_members_is_a_warning
    a_document_without_clusters_is_a_warning
    an_empty_document_is_a_warning
}

#[test]
fn every_file_is_a_case() {
    let files: BTreeSet<String> = std::fs::read_dir(directory())
        .expect("the directory is there")
        .map(|entry| {
            entry.expect("it can be read").file_name().to_string_lossy().trim_end_matches(".txt").to_owned()
        })
        .collect();
    let cases: BTreeSet<String> = CASES.iter().map(|case| (*case).to_owned()).collect();
    assert_eq!(files, cases);
}

/// Found in bytes instead of text, or by the number of problems: tested in `tests/limits.rs`. The last two
/// need the user's files.
const ELSEWHERE: &[&str] = &[
    "N8S-0001", "N8S-0002", "N8S-0003", "N8S-0007", "N8S-0008", "N8S-0009", "N8S-0011", "N8S-0012",
    "N8S-0074", "N8S-0121",
];

#[test]
fn every_code_in_the_table_has_a_case() {
    let mut seen: BTreeSet<&str> = ELSEWHERE.iter().copied().collect();
    for name in CASES {
        let text =
            std::fs::read_to_string(directory().join(format!("{name}.txt"))).expect("the case is there");
        let (document, _) = text.split_once(MARK).expect("a case holds a document and its messages");
        seen.extend(diagnosed(document).1.iter().map(|d| d.code));
    }
    let table: BTreeSet<&str> = nix8s_core::value::syntax::code::ALL.iter().map(|code| code.id).collect();
    assert_eq!(seen, table);
    assert_eq!(table.len(), nix8s_core::value::syntax::code::ALL.len(), "each code is in the table once");
}
